#!/usr/bin/env python3
"""Open or update one GitHub issue for each finding of a nightly campaign, using `gh`.

    kafka-chaos nightly --budget 8h --on-finish examples/github_issue.py

`gh` must be logged in (GH_TOKEN in a workflow) and know the repository (GH_REPO, or a checkout).
Findings in known.yaml are skipped. An issue's title starts with the fingerprint, so a recurring
finding adds a comment to its issue and reopens it. The script needs only the standard library.
"""

import json
import os
import re
import shlex
import subprocess
import sys


def gh(*args: str) -> str:
    done = subprocess.run(["gh", *args], check=True, stdout=subprocess.PIPE, text=True)
    return done.stdout


def issue_of(fingerprint: str) -> dict | None:
    issues = json.loads(
        gh(
            "issue",
            "list",
            "--state",
            "all",
            "--search",
            f"{fingerprint} in:title",
            "--json",
            "number,title,state",
        )
    )
    return next((issue for issue in issues if issue["title"].startswith(fingerprint)), None)


def code(value: object) -> str:
    """Format a value as inline code, in which GitHub renders no Markdown, mentions or links."""
    text = " ".join(str(value).split())
    # A code span has no escapes: a backtick would end it, and a pipe would end a table cell.
    if "`" in text or "|" in text:
        return "<code>" + re.sub(r"[!-/:-@\[-`{-~]", r"\\\g<0>", text) + "</code>"
    return f"`{text}`" if text else ""


def literal(value: object) -> str:
    """Format text that may come from users: simple names as they are, all else as code."""
    is_simple = re.fullmatch(r"[A-Za-z0-9]+([.-][A-Za-z0-9]+)*", str(value))
    return str(value) if is_simple else code(value)


def body_of(finding: dict, night: dict) -> str:
    versions = ", ".join(map(literal, finding["kafka"]))
    lines = [
        literal(finding["text"]),
        "",
        f"**{literal(finding['state'])}** in nightly campaign {code(night['night'])}. "
        f"Seen in {literal(finding['nights'])} campaigns, first in {code(finding['first_night'])}, "
        f"on Kafka {versions}.",
        "",
        "| run | Kafka | seed | repeat with |",
        "|---|---|---|---|",
    ]
    for run in finding["tonight"]:
        command = shlex.join(["kafka-chaos", "run", "--again", f"runs/{run['run']}"])
        cells = [literal(run["run"]), literal(run["kafka"]), literal(run["seed"]), code(command)]
        lines.append(f"| {' | '.join(cells)} |")
    # The workflow's page has the artifact with the reports.
    if "GITHUB_RUN_ID" in os.environ:
        url = "{GITHUB_SERVER_URL}/{GITHUB_REPOSITORY}/actions/runs/{GITHUB_RUN_ID}"
        lines += ["", url.format(**os.environ)]
    return "\n".join(lines)


def main() -> None:
    night = json.load(sys.stdin)
    for finding in night.get("findings", []):
        if finding["known"]:
            continue
        issue, body = issue_of(finding["id"]), body_of(finding, night)
        if issue is None:
            title = f"{finding['id']}: {finding['text']}"
            gh("issue", "create", "--title", title[:250], "--body", body)
            continue
        number = str(issue["number"])
        if issue["state"] == "CLOSED":
            gh("issue", "reopen", number)
        gh("issue", "comment", number, "--body", body)


if __name__ == "__main__":
    main()
