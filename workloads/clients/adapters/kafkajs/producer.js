// KafkaJS's producer.
//
// The library does not batch, and promises order only if a send() is awaited before the next one.
// So each partition has one send() at a time, which takes the records that have arrived meanwhile.
'use strict'

const { CompressionTypes, Kafka, Partitioners } = require('kafkajs')
const { retries: DEFAULT_RETRIES } = require('kafkajs/src/retry/defaults')
const { kafkaFor, numbers, whenConnected } = require('./connection')
const { Rejected, describe } = require('./errors')

const UNLIMITED_RETRIES = 2 ** 31 - 1
const UNLIMITED_IN_FLIGHT = 1000000
const RECORD_OVERHEAD_BYTES = 32
const DEFAULT_BATCH_BYTES = 1000000
const COMPRESSION = { none: CompressionTypes.None, gzip: CompressionTypes.GZIP }
/** INVALID_PRODUCER_EPOCH, which brokers send to this library in place of PRODUCER_FENCED. */
const FENCED = 47

/** The library exposes only `isIdempotent`. The other defaults are those of its documentation. */
function guarantees(producer, options = {}, acks = -1) {
  return {
    acks: acks === -1 ? 'all' : String(acks),
    idempotence: producer.isIdempotent(),
    retries: Math.min(options.retry?.retries ?? DEFAULT_RETRIES, UNLIMITED_RETRIES),
    max_in_flight: options.maxInFlightRequests ?? UNLIMITED_IN_FLIGHT,
  }
}

function defaults() {
  return guarantees(new Kafka({ brokers: [] }).producer({ createPartitioner: Partitioners.DefaultPartitioner }))
}

const decode = text => (text == null ? null : Buffer.from(text, 'base64'))

class Producer {
  ops = {
    produce: request => this.produce(request),
    init_transactions: () => this.begin(),
    begin_transaction: () => this.begin(),
    send_offsets: request => this.sendOffsets(request),
    commit_transaction: () => this.commit(),
    abort_transaction: () => this.end('abort'),
    close: () => this.sent().then(() => this.producer.disconnect()),
  }

  constructor(request) {
    const { config } = request
    this.options = {
      createPartitioner: Partitioners.DefaultPartitioner,
      transactionalId: config['transactional.id'],
      // The documentation promises unlimited retries with idempotence, but Kafka.producer() loses that default.
      retry: {
        ...(config['enable.idempotence'] === 'true' && { retries: Number.MAX_SAFE_INTEGER }),
        ...numbers(config, { retries: 'retries' }),
      },
      ...('enable.idempotence' in config && { idempotent: config['enable.idempotence'] === 'true' }),
      ...numbers(config, {
        maxInFlightRequests: 'max.in.flight.requests.per.connection',
        metadataMaxAge: 'metadata.max.age.ms',
        transactionTimeout: 'transaction.timeout.ms',
      }),
    }
    this.sendOptions = {
      compression: COMPRESSION[config['compression.type'] ?? 'none'],
      ...('acks' in config && { acks: config.acks === 'all' ? -1 : Number(config.acks) }),
      ...numbers(config, { timeout: 'request.timeout.ms' }),
    }
    if (this.sendOptions.compression === undefined) {
      throw new Rejected('_INVALID_ARG', `KafkaJS has no codec for ${config['compression.type']}`)
    }
    this.batchBytes = Number(config['batch.size'] ?? DEFAULT_BATCH_BYTES)
    // A send also fails when the retries of a reconnection run out, and those are the client's.
    this.kafka = kafkaFor(request, { retry: this.options.retry })
    this.producer = this.kafka.producer(this.options)
    this.partitioner = Partitioners.DefaultPartitioner()
    this.partitions = new Map() // by topic, a promise of its partition metadata
    this.queues = new Map() // by topic and partition, the records that wait for a send()
    this.unsent = new Set()
    this.transaction = null
    this.sendFailure = null
  }

  async open() {
    await whenConnected(() => this.producer.connect())
    return { settings: guarantees(this.producer, this.options, this.sendOptions.acks) }
  }

  produce(request) {
    const sending = this.enqueue(request).catch(error => {
      this.sendFailure ??= error
      throw error
    })
    const settled = sending.catch(() => {}).then(() => this.unsent.delete(settled))
    this.unsent.add(settled)
    if (!request.callback_ms) return sending
    // A slow handler of the result blocks the event loop.
    return sending.finally(() => Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, request.callback_ms))
  }

  sent() {
    return Promise.all(this.unsent)
  }

  async enqueue({ topic, partition, key, value, headers = [] }) {
    const message = { key: decode(key), value: decode(value), headers: {} }
    let bytes = RECORD_OVERHEAD_BYTES + (message.key?.length ?? 0) + (message.value?.length ?? 0)
    for (const [name, text] of headers) {
      message.headers[name] = decode(text)
      bytes += name.length + (text?.length ?? 0) + 4
    }
    // A response has one offset per partition, so a record's partition must be known beforehand.
    message.partition =
      partition ?? this.partitioner({ topic, message, partitionMetadata: await this.partitionsOf(topic) })
    const name = `${topic} ${message.partition}`
    return new Promise((resolve, reject) => {
      if (!this.queues.has(name)) {
        this.queues.set(name, [])
        setImmediate(() => this.drain(topic, name))
      }
      this.queues.get(name).push({ message, bytes, resolve, reject })
    })
  }

  partitionsOf(topic) {
    const fetch = async () => {
      const admin = this.kafka.admin()
      await admin.connect()
      const { topics } = await admin.fetchTopicMetadata({ topics: [topic] })
      await admin.disconnect()
      return topics[0].partitions
    }
    if (!this.partitions.has(topic)) this.partitions.set(topic, whenConnected(fetch))
    return this.partitions.get(topic)
  }

  async drain(topic, name) {
    const queue = this.queues.get(name)
    while (queue.length > 0) {
      let count = 1
      for (let bytes = queue[0].bytes; count < queue.length; count++) {
        if ((bytes += queue[count].bytes) > this.batchBytes) break
      }
      await this.send(topic, queue.splice(0, count))
    }
    this.queues.delete(name)
  }

  async send(topic, batch) {
    const messages = batch.map(record => record.message)
    try {
      const [placed] = await (this.transaction ?? this.producer).send({ topic, messages, ...this.sendOptions })
      // With acks=0 there is no response.
      const base = Number(placed?.baseOffset ?? -1)
      batch.forEach(({ message, resolve }, index) =>
        resolve({ partition: message.partition, ...(base >= 0 && { offset: base + index }) })
      )
    } catch (error) {
      batch.forEach(({ reject }) => reject(error))
    }
  }

  /** The first transaction() also takes over the transactional id, so `init_transactions` begins. */
  async begin() {
    this.sendFailure = null
    this.transaction ??= await this.producer.transaction()
  }

  async sendOffsets({ offsets, group }) {
    const topics = [...new Set(offsets.map(([topic]) => topic))].map(topic => ({
      topic,
      partitions: offsets
        .filter(([name]) => name === topic)
        .map(([, partition, offset]) => ({ partition, offset: String(offset) })),
    }))
    // The documentation awaits each call of a transaction, and aborts after any error.
    await this.sent()
    await this.transaction.sendOffsets({ consumerGroupId: group[0], topics }).catch(error => {
      throw abortable(error)
    })
  }

  async commit() {
    await this.sent()
    if (this.sendFailure) throw abortable(this.sendFailure)
    await this.end('commit')
  }

  async end(call) {
    await this.sent()
    try {
      await this.transaction[call]()
    } catch (error) {
      // The library rejects every further call, so only a new producer can continue.
      throw Rejected.from(error, { retriable: false, fatal: describe(error).code === FENCED })
    }
    this.transaction = null
  }
}

function abortable(error) {
  return Rejected.from(error, { retriable: false, abortable: true })
}

module.exports = { Producer, defaults }
