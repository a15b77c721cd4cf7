#!/bin/sh
# One distributed Kafka Connect worker, which runs Debezium on the database at $PGPORT.
# $1 is exactly.once.source.support: enabled or disabled. Instance n listens on $REST_PORT + n.
set -eu
here=$(dirname "$0")
rest="http://127.0.0.1:$((REST_PORT + APP_INSTANCE))"

cat > "$APP_STATE_DIR/worker.properties" <<EOF
bootstrap.servers=$KAFKA_BOOTSTRAP_SERVERS
listeners=$rest
group.id=connect
config.storage.topic=connect-configs
offset.storage.topic=connect-offsets
offset.storage.partitions=1
status.storage.topic=connect-status
status.storage.partitions=1
key.converter=org.apache.kafka.connect.json.JsonConverter
key.converter.schemas.enable=false
value.converter=org.apache.kafka.connect.json.JsonConverter
value.converter.schemas.enable=false
plugin.discovery=service_load
exactly.once.source.support=$1
offset.flush.interval.ms=5000
# By default, the tasks of a dead worker wait five minutes for it.
scheduled.rebalance.max.delay.ms=0
EOF

# PUT changes nothing if the connector exists with these settings.
register() {
  until curl --silent --fail --noproxy '*' --output /dev/null --request PUT \
    --header 'Content-Type: application/json' "$rest/connectors/orders/config" --data '{
      "connector.class": "io.debezium.connector.postgresql.PostgresConnector",
      "database.hostname": "127.0.0.1", "database.port": "'"$PGPORT"'",
      "database.user": "postgres", "database.dbname": "postgres",
      "plugin.name": "pgoutput", "topic.prefix": "shop", "table.include.list": "public.orders",
      "status.update.interval.ms": "1000", "slot.retry.delay.ms": "1000", "slot.max.retries": "120"
    }'
  do sleep 1; done
  touch "$APP_STATE_ROOT/registered"
}
[ "$APP_INSTANCE" != 0 ] || [ -e "$APP_STATE_ROOT/registered" ] || register &

# On a secured cluster, the worker and each kind of its connectors' clients need the same settings.
security() {
  [ -z "${KAFKA_CLIENT_PROPERTIES:-}" ] || for prefix in '' producer. consumer. admin.; do
    sed "s/^[a-z]/$prefix&/" "$KAFKA_CLIENT_PROPERTIES"
    echo
  done
}

# The settings arrive on stdin, because a password in $APP_STATE_DIR would be stored with the run.
exec java -Xmx256m -XX:TieredStopAtLevel=1 -XX:+UseSerialGC \
  -Dorg.apache.kafka.sasl.oauthbearer.allowed.urls="${KAFKA_SASL_OAUTHBEARER_TOKEN_ENDPOINT_URL:-}" \
  -cp "$here/target/dependency/*" \
  org.apache.kafka.connect.cli.ConnectDistributed /dev/stdin <<EOF
$(security)
$(cat "$APP_STATE_DIR/worker.properties")
EOF
