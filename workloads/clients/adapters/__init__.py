"""The built-in adapters: programs that serve the client protocol with one library each.

`harness.core.clients.adapters` declares what each supports, and docs/reference/clients.md how it
uses its library. The Python adapters import nothing from the harness.
"""
