"""The recorded events that can explain a violation, each with the window in which it can.

`windows.cause_windows` lists them for a run. Checkers and the oracle match violations against that
one list (`matching`), and `coverage` reports how much of the load the windows leave.
"""
