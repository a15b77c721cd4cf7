services:
  zk:
    image: zookeeper:3.8
    profiles:
    - legacy
  k1:
    image: confluentinc/cp-kafka:7.6.1
    ports:
    - 21091:21091
    environment:
      KAFKA_BROKER_ID: 1
      KAFKA_ZOOKEEPER_CONNECT: zk:2181
      KAFKA_ADVERTISED_LISTENERS: PLAINTEXT://localhost:21091
