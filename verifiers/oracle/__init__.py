"""The oracle: which anomalies a contract permits, why, and the source of each rule.

Checkers report everything that they find. Only the oracle decides whether it violates the contract.
Each anomaly has a rule set, in which the first matching rule applies. docs/reference/contracts.md
is generated from the rule sets.
"""
