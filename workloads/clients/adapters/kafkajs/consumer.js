// KafkaJS's consumer. Its eachBatch handler waits until polls have taken the batch.
//
// The library has only group members. `assign` is a group of one that pauses the other partitions
// and seeks to its own positions after each join, as the documentation does for external offsets.
'use strict'

const { randomUUID } = require('node:crypto')
const { setTimeout: sleep } = require('node:timers/promises')
const { kafkaFor, numbers, whenConnected } = require('./connection')
const { Rejected, describe } = require('./errors')

const RESET_LOG = 'Offset out of range, resetting to default offset'

const keyOf = (topic, partition) => JSON.stringify([topic, partition])
const encode = buffer => buffer?.toString('base64') ?? null

function recordOf({ topic, partition }, { offset, key, value, headers = {} }) {
  const pairs = Object.entries(headers).flatMap(([name, all]) => [all].flat().map(one => [name, encode(one)]))
  return [topic, partition, Number(offset), encode(key), encode(value), ...(pairs.length > 0 ? [pairs] : [])]
}

function within(ms, promise) {
  const late = sleep(ms, null, { ref: false }).then(() => {
    throw new Rejected('_TIMED_OUT', `no response within ${ms} ms`, { retriable: true })
  })
  return Promise.race([promise, late])
}

class Consumer {
  ops = {
    assign: request => this.assign(request.partitions),
    subscribe: request => this.start(request.topics, this.config['group.id']),
    seek: request => this.seek(request.partition),
    poll: request => this.poll(request),
    commit: request => this.commit(request),
    committed: request => within(request.timeout_ms, this.committed(request.partitions)),
    position: request => ({ offsets: request.partitions.map(([t, p]) => [t, p, this.position(keyOf(t, p))]) }),
    ends: request => within(request.timeout_ms, this.ends(request.partition)),
    partitions: request => within(request.timeout_ms, this.partitions(request.topic)),
    // A transaction commits offsets by group id alone.
    group_metadata: () => ({ group: [this.config['group.id'], -1, '', null] }),
    close: () => this.close(),
  }

  constructor(request, reportRebalance) {
    this.config = request.config
    const assignor = this.config['partition.assignment.strategy'] ?? 'RoundRobinAssignor'
    const isClassic = this.config['group.protocol'] !== 'consumer'
    if (!assignor.endsWith('RoundRobinAssignor') || !isClassic || 'group.instance.id' in this.config) {
      throw new Rejected('_INVALID_ARG', 'KafkaJS has only dynamic members with the round-robin assignor')
    }
    this.reportsPositions = request.positions
    this.autoCommit = Boolean(request.automatic)
    this.reportRebalance = reportRebalance
    this.kafka = kafkaFor(request, { onLog: log => log.message === RESET_LOG && this.onOutOfRange(log) })
    this.admin = this.kafka.admin()
    this.consumer = null
    this.isManual = false
    this.isClosing = false
    this.joined = [] // the partitions that the library has now
    this.positions = new Map() // of the partitions that the harness knows it has; negative if unknown
    this.outOfRange = new Set()
    this.queue = [] // batches and rebalance events, in the library's order
    this.errors = []
    this.wake = () => {}
    this.commits = Promise.resolve()
    this.acknowledgedCommits = 0
  }

  async open() {
    await whenConnected(() => this.admin.connect())
  }

  async start(topics, groupId) {
    const { config, autoCommit } = this
    const consumer = (this.consumer = this.kafka.consumer({
      groupId,
      rackId: config['client.rack'],
      readUncommitted: config['isolation.level'] === 'read_uncommitted',
      ...numbers(config, {
        metadataMaxAge: 'metadata.max.age.ms',
        sessionTimeout: 'session.timeout.ms',
        heartbeatInterval: 'heartbeat.interval.ms',
        rebalanceTimeout: 'max.poll.interval.ms',
        minBytes: 'fetch.min.bytes',
        maxBytes: 'fetch.max.bytes',
        maxBytesPerPartition: 'max.partition.fetch.bytes',
        maxWaitTimeInMs: 'fetch.max.wait.ms',
      }),
    }))
    const { events } = consumer
    consumer.on(events.GROUP_JOIN, ({ payload }) => this.onJoin(payload.memberAssignment))
    consumer.on(events.REBALANCING, () => this.onLeave())
    consumer.on(events.COMMIT_OFFSETS, () => this.acknowledgedCommits++)
    consumer.on(events.CRASH, ({ payload }) => {
      this.onLeave()
      this.errors.push({ ...describe(payload.error), fatal: !payload.restart })
    })
    const fromBeginning = config['auto.offset.reset'] !== 'latest'
    whenConnected(async () => {
      await consumer.connect()
      await consumer.subscribe({ topics, fromBeginning })
    })
      .then(() => consumer.run({ autoCommit, eachBatchAutoResolve: false, eachBatch: b => this.onBatch(b) }))
      .catch(error => this.errors.push({ ...describe(error), fatal: true }))
  }

  // -- the library's callbacks ---------------------------------------------------------------------

  enqueue(item) {
    this.queue.push(item)
    this.wake()
  }

  onBatch(payload) {
    if (this.isClosing) return undefined
    return new Promise((done, fail) => this.enqueue({ ...payload, taken: 0, done, fail }))
  }

  onLeave() {
    if (!this.isManual && this.joined.length > 0) this.enqueue({ event: 'revoked', partitions: this.joined })
    this.joined = []
  }

  onJoin(assignment) {
    // The library also rejoins without a REBALANCING event, such as after a leader change.
    this.onLeave()
    this.joined = Object.entries(assignment).flatMap(([topic, all]) => all.map(number => [topic, number]))
    if (this.isManual) this.joined.forEach(partition => this.restore(...partition))
    else if (this.joined.length > 0) this.enqueue({ event: 'assigned', partitions: this.joined })
  }

  /** The library always resets the position, and only logs that. */
  onOutOfRange({ topic, partition }) {
    if (!this.isManual) return
    this.outOfRange.add(keyOf(topic, partition))
    this.restore(topic, partition)
    this.errors.push({ name: 'OFFSET_OUT_OF_RANGE', code: 1, message: RESET_LOG, partitions: [[topic, partition]] })
  }

  // -- positions -----------------------------------------------------------------------------------

  /** Makes the library continue a manually assigned partition at its position, and pause any other. */
  restore(topic, partition) {
    const key = keyOf(topic, partition)
    const selection = [{ topic, partitions: [partition] }]
    if (!this.positions.has(key) || this.outOfRange.has(key)) return this.consumer.pause(selection)
    this.consumer.resume(selection)
    const offset = this.positions.get(key)
    if (offset >= 0) this.consumer.seek({ topic, partition, offset: String(offset) })
    return undefined
  }

  async assign(partitions) {
    this.isManual = true
    const before = this.positions
    this.positions = new Map(partitions.map(([t, p]) => [keyOf(t, p), before.get(keyOf(t, p)) ?? -1]))
    for (const partition of partitions) await this.seek(partition)
    this.joined.filter(tp => before.has(keyOf(...tp)) !== this.positions.has(keyOf(...tp))).forEach(tp => this.restore(...tp))
    if (!this.consumer) await this.start([...new Set(partitions.map(([topic]) => topic))], `assign-${randomUUID()}`)
  }

  async seek([topic, partition, at]) {
    const key = keyOf(topic, partition)
    if (!this.positions.has(key)) throw new Rejected('_STATE', 'seek: the partition is not assigned')
    if (at === null) return
    let offset = at
    if (typeof at === 'string') {
      const { low, high } = await whenConnected(() => this.ends([topic, partition]))
      offset = at === 'beginning' ? low : high
    }
    this.positions.set(key, offset)
    this.outOfRange.delete(key)
    if (this.joined.length > 0) this.restore(topic, partition)
  }

  position(key) {
    return this.positions.get(key) >= 0 ? this.positions.get(key) : null
  }

  knownPositions() {
    return [...this.positions].filter(([, offset]) => offset >= 0).map(([key, offset]) => [...JSON.parse(key), offset])
  }

  // -- polls ---------------------------------------------------------------------------------------

  async poll({ id, max, timeout_ms: timeoutMs }) {
    const deadline = performance.now() + timeoutMs
    let records = []
    while (records.length === 0) {
      const [next] = this.queue
      if (next?.event) {
        await this.rebalance(id, next)
        this.queue.shift()
      } else if (next) {
        records = await this.take(next, max)
      } else if (performance.now() < deadline) {
        await new Promise(resolve => {
          const timer = setTimeout(resolve, deadline - performance.now())
          this.wake = () => resolve(clearTimeout(timer))
        })
      } else {
        break
      }
    }
    return { records, errors: this.errors.splice(0), ...(this.reportsPositions && { positions: this.knownPositions() }) }
  }

  async rebalance(poll, { event, partitions }) {
    if (event === 'assigned') partitions.forEach(tp => this.positions.set(keyOf(...tp), -1))
    await this.reportRebalance(poll, event, partitions)
    if (event === 'revoked') this.positions.clear()
  }

  /** Returns the next records of a batch. It ends at the poll after its last one, once processed. */
  async take(item, max) {
    const { batch } = item
    const key = keyOf(batch.topic, batch.partition)
    const isWanted = () => !item.isStale() && !(this.isManual && (!this.positions.has(key) || this.outOfRange.has(key)))
    try {
      if (item.taken > 0 && isWanted()) {
        item.resolveOffset(batch.messages[item.taken - 1].offset)
        await item.heartbeat()
      }
    } catch (error) {
      // The library learns of a rebalance from the handler's exception.
      this.queue.shift().fail(error)
      return []
    }
    const messages = isWanted() ? batch.messages.slice(item.taken, item.taken + max) : []
    if (messages.length === 0) {
      this.queue.shift().done()
      return []
    }
    item.taken += messages.length
    if (this.positions.has(key)) this.positions.set(key, Number(messages.at(-1).offset) + 1)
    return messages.map(message => recordOf(batch, message))
  }

  // -- offsets -------------------------------------------------------------------------------------

  commit({ offsets }) {
    if (this.isManual) throw new Rejected('_NOT_IMPLEMENTED', 'only a KafkaJS group member commits')
    const committed = offsets ?? this.knownPositions()
    const { joined } = this
    const isRevoked = this.queue.some(({ event }) => event === 'revoked')
    const perform = async () => {
      // The library would send the offsets of the previous assignment with its new generation.
      if (isRevoked || this.joined !== joined) {
        throw new Rejected('_ASSIGNMENT_LOST', 'the group has rebalanced since the last poll')
      }
      const before = this.acknowledgedCommits
      await this.consumer.commitOffsets(committed.map(([topic, partition, at]) => ({ topic, partition, offset: String(at) })))
      // commitOffsets() also succeeds if the consumer is not running, and commits nothing.
      if (committed.length > 0 && this.acknowledgedCommits === before) {
        throw new Rejected('_STATE', 'the consumer is not running')
      }
    }
    this.commits = this.commits.then(perform).then(
      () => ({ committed }),
      error => ({ committed, error: describe(error) })
    )
    return this.commits
  }

  async committed(partitions) {
    const topics = [...new Set(partitions.map(([topic]) => topic))]
    const fetched = await this.admin.fetchOffsets({ groupId: this.config['group.id'], topics })
    const offsets = new Map(fetched.flatMap(t => t.partitions.map(p => [keyOf(t.topic, p.partition), Number(p.offset)])))
    return { offsets: partitions.map(([t, p]) => [t, p, offsets.get(keyOf(t, p)) >= 0 ? offsets.get(keyOf(t, p)) : null]) }
  }

  async ends([topic, partition]) {
    const ends = (await this.admin.fetchTopicOffsets(topic)).find(each => each.partition === partition)
    if (!ends) throw new Rejected('_UNKNOWN_PARTITION', `${topic} has no partition ${partition}`)
    return { low: Number(ends.low), high: Number(ends.high) }
  }

  async partitions(topic) {
    const { topics } = await this.admin.fetchTopicMetadata({ topics: [topic] })
    return { partitions: topics[0].partitions.map(each => each.partitionId) }
  }

  async close() {
    await this.commits
    this.isClosing = true
    this.queue.splice(0).forEach(item => item.done?.())
    await this.consumer?.disconnect()
  }
}

module.exports = { Consumer }
