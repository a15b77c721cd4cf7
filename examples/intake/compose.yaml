services:
  intake:
    build: .
    init: true
    environment:
      VARIANT: ${VARIANT:-after-delivery}
      BROKERS: kafka:9092
      SCHEMA_REGISTRY_URL: http://registry:8080/apis/ccompat/v6
    expose: [8000]
    depends_on: [kafka, registry]

  registry:
    image: apicurio/apicurio-registry-mem:2.3.1.Final

  kafka:
    image: apache/kafka:4.1.0
    environment:
      KAFKA_NODE_ID: 1
      KAFKA_PROCESS_ROLES: broker,controller
      KAFKA_LISTENERS: PLAINTEXT://:9092,CONTROLLER://:9093
      KAFKA_ADVERTISED_LISTENERS: PLAINTEXT://kafka:9092
      KAFKA_CONTROLLER_LISTENER_NAMES: CONTROLLER
      KAFKA_CONTROLLER_QUORUM_VOTERS: 1@kafka:9093
      KAFKA_OFFSETS_TOPIC_REPLICATION_FACTOR: 1
