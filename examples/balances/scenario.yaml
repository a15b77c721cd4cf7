# kafka-chaos run examples/balances/scenario.yaml
# With VARIANT=update-then-commit in the environment, it is INVALID.
compose: compose.yaml
app-service: balances
brokers: 3
app-outage: 5s
app-stuck-after: 30s

app-setup: >-
  docker compose exec -T db psql -U postgres
  -c 'CREATE TABLE balances (account text PRIMARY KEY, total bigint)'
  -c 'CREATE TABLE offsets (partition integer PRIMARY KEY, next bigint)'

app-input: payments
app-record: '{"account": "account-{key}", "cents": {int:-200..500}}'
app-dump: docker compose exec -T db psql -U postgres --csv -c 'SELECT * FROM balances'

app-expect: SELECT account, sum(cents) AS total FROM payments GROUP BY account
app-actual: SELECT account, total FROM dump
