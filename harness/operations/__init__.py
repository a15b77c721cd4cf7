"""Administrative operations: the changes that they request, and how those are checked."""
