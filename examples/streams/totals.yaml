# kafka-chaos run examples/streams/totals.yaml
# With VARIANT=at_least_once in the environment, it is INVALID. Needs Maven and a JDK.
app-setup: mvn -q -f examples/streams compile dependency:copy-dependencies
app: >-
  ROCKSDB_SHAREDLIB_DIR="$APP_STATE_DIR" java -Xmx192m -XX:TieredStopAtLevel=1
  -Dorg.apache.kafka.sasl.oauthbearer.allowed.urls="$KAFKA_SASL_OAUTHBEARER_TOKEN_ENDPOINT_URL"
  -cp 'examples/streams/target/classes:examples/streams/target/dependency/*'
  Totals "${VARIANT:-exactly_once_v2}"
app-stuck-after: 40s

app-input: orders
app-key: customer-{key}
app-record: '{"cents": {int:1..500}, "ordered_at": "{event_time}"}'
app-output: [totals, counts]

app-expect: |
  SELECT key, NULL AS minute, sum(cents) AS total FROM orders GROUP BY key
  UNION ALL
  SELECT key, date_trunc('minute', timestamp), count(*) FROM orders GROUP BY 1, 2
app-actual: |
  SELECT key, NULL AS minute, total FROM latest_totals
  UNION ALL
  SELECT key, window_start, value FROM latest_counts
