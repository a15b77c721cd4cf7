"""The cases of the checklist for a user's program, each with its advice.

docs/reference/checklist.md has the bug that each case shows.
"""
