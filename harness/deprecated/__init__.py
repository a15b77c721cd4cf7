"""Names that earlier releases offered, as aliases that issue a DeprecationWarning.

Aliases have no end date: one that was released stays.

Nothing here imports the rest of the project until an alias is used, so every layer may import it.
"""

import warnings


def warn(old: str, new: str, *, stacklevel: int = 3) -> None:
    """Issue the warning; by default for the code that called the alias."""
    warnings.warn(f"{old} is deprecated: use {new}.", DeprecationWarning, stacklevel=stacklevel)
