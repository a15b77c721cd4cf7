# kafka-chaos run examples/spring/scenario.yaml
# With VARIANT=dual-write or VARIANT=default-handler in the environment, it is INVALID.
compose: compose.yaml
app-service: billing
brokers: 3
rate: 50

app-setup: >-
  docker compose exec -T db psql -U postgres
  -c 'CREATE TABLE invoices (id uuid PRIMARY KEY, customer text); CREATE TABLE outbox (id uuid PRIMARY KEY)'

app-input: orders
app-record: '{"id": "{uuid}", "customer": "customer-{key}"}'
app-header:
  __TypeId__: order

app-output: invoices
app-dump: docker compose exec -T db psql -U postgres -Atc 'SELECT id FROM invoices'
app-require: all

# Ten attempts take 5 s, because the service waits only 500 ms for a connection.
app-outage: 10s
