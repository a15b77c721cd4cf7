# kafka-chaos run examples/intake/scenario.yaml
# With VARIANT=before-delivery in the environment, it is INVALID.
compose: compose.yaml
app-service: intake
brokers: 3
rate: 50

app-feed: http://intake:8000/payments
app-record: '{"id": {number}, "account": "account-{key}", "cents": 1999, "paid_at": {now_ms}}'

app-output: payments
# The run decodes the Avro records in order to find the numbers.
app-registry: registry
