# Two programs that together store each order exactly once. From the top of the repository:
#
#     kafka-chaos run examples/pipeline/scenario.yaml
#
# Add --auto-commit to either command, and the result names that stage.
stages:
  billing:
    command: python examples/billing/billing.py
    input: orders
    output: invoices
  bookkeeping:
    command: python examples/pipeline/bookkeeping.py
    input: invoices
    output: dump
    guarantee: exactly-once
app-dump: python examples/pipeline/bookkeeping.py --print
# billing repeats invoices after a crash, and bookkeeping removes the copies.
guarantee: exactly-once
