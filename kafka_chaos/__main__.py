"""The entry point of `kafka-chaos` and `python -m kafka_chaos`."""

import json
import signal
import sys
from typing import NoReturn

from kafka_chaos import check_packages


def main() -> NoReturn:
    """Run the command line. Exits with 2 if another package shadows one of this project's."""
    try:
        check_packages()
    except ImportError as error:
        sys.stderr.write(f"{error}\n")
        if "--json" in sys.argv:
            # The usual error document, whose module may be among the shadowed ones.
            document = {"error": str(error), "error_type": "UsageError", "exit_code": 2}
            sys.stdout.write(json.dumps({**document, "verdict": None}) + "\n")
        sys.exit(2)
    try:
        from kafka_chaos.cli.main import main as run_command

        run_command()
    except KeyboardInterrupt:
        # It came during the imports, or while the first one was reported.
        sys.exit(130)
    finally:
        # Python would print a traceback while it waits for threads, or runs its exit handlers.
        signal.signal(signal.SIGINT, signal.SIG_DFL)


if __name__ == "__main__":
    main()
