# kafka-chaos run examples/flink/scenario.yaml
# With VARIANT=no-checkpoint in the environment, it is INVALID. Needs Maven and a JDK.
app-setup: mvn -q -f examples/flink compile dependency:copy-dependencies
# A killed JVM leaves Flink's temporary files behind.
app: >-
  java -Xmx512m -XX:TieredStopAtLevel=1 -Djava.io.tmpdir="$APP_STATE_DIR"
  -Dorg.apache.kafka.sasl.oauthbearer.allowed.urls="$KAFKA_SASL_OAUTHBEARER_TOKEN_ENDPOINT_URL"
  -cp 'examples/flink/target/classes:examples/flink/target/dependency/*' -Duser.timezone=UTC
  Revenue "${VARIANT:-restore}"
app-instances: 1
app-stuck-after: 60s
guarantee: exactly-once

app-input: orders
app-record: '{"region": "{choice:east|north|south|west}", "cents": {int:1..500}, "at_ms": {event_time_ms}}'
app-output: revenue

# Flink writes a window when it closes.
app-close-windows: 10s
app-expect: |
  SELECT region, window.start AS since, sum(cents) AS total FROM orders
  WHERE NOT is_closing GROUP BY region, window(timestamp, '10 seconds')
app-actual: SELECT region, since, total FROM revenue
