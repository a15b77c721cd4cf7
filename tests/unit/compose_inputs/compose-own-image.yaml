services:
  zookeeper:
    image: zookeeper:3.8
  kafka_1:
    image: example/kafka:1
    depends_on:
    - zookeeper
    ports:
    - 21091:9092
    environment:
      BROKER_ID: 1
      ZOOKEEPER_CONNECT: zookeeper:2181
  kafka_2:
    image: example/kafka:1
    depends_on:
    - zookeeper
    ports:
    - 21092:9092
    environment:
      BROKER_ID: 2
      ZOOKEEPER_CONNECT: zookeeper:2181
