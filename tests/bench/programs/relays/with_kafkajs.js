// Copies "events" to "copies" at least once. RELAY_SETTINGS has the options of "client",
// "consumer" and "producer" as JSON.
'use strict'

const { Kafka } = require('kafkajs')

async function main() {
  console.log('relay started')
  const settings = JSON.parse(process.env.RELAY_SETTINGS ?? '{}')
  const kafka = new Kafka({ brokers: process.env.KAFKA_BOOTSTRAP_SERVERS.split(','), ...settings.client })
  const producer = kafka.producer({ ...settings.producer })
  const consumer = kafka.consumer({ groupId: 'relay', ...settings.consumer })
  process.once('SIGTERM', () => consumer.disconnect().finally(() => process.exit(0)))
  consumer.on(consumer.events.CRASH, ({ payload: { error, restart } }) => {
    // Before 1.16, the event does not say whether the consumer restarts itself.
    if (!(restart ?? (error.retriable || error.name === 'KafkaJSNumberOfRetriesExceeded'))) process.exit(1)
  })
  await producer.connect()
  await consumer.connect()
  await consumer.subscribe({ topic: 'events', fromBeginning: true })
  // The library commits a batch once its handler has returned, and repeats it if the handler throws.
  await consumer.run({
    eachBatch: async ({ batch }) => {
      await producer.send({ topic: 'copies', messages: batch.messages.map(({ key, value }) => ({ key, value })) })
    },
  })
}

main()
