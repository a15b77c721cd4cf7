// The adapter for KafkaJS: serves the client protocol of docs/reference/workloads.md.
'use strict'

const readline = require('node:readline')
const { Consumer } = require('./consumer')
const { Rejected, describe } = require('./errors')
const { Producer, defaults } = require('./producer')

const hello = { client: 'kafkajs', version: require('kafkajs/package.json').version }
const requests = []
const unanswered = new Set()
let onRequest = () => {}
let client = null

function respond(id, response) {
  // Writes to a pipe are synchronous, so responses keep their order.
  process.stdout.write(JSON.stringify({ id, ...response }) + '\n')
}

async function nextRequest() {
  while (requests.length === 0) await new Promise(resolve => (onRequest = resolve))
  return requests.shift()
}

/** Reports an event of a poll, and serves requests until the harness resumes. */
async function reportRebalance(poll, event, partitions) {
  respond(poll, { event, partitions })
  for (let request = await nextRequest(); request.op !== 'resume'; request = await nextRequest()) {
    await handle(request)
  }
}

async function open(request) {
  if (request.kind === 'none') return { ...hello, defaults: defaults() }
  client = request.kind === 'producer' ? new Producer(request) : new Consumer(request, reportRebalance)
  return { ...hello, ...(await client.open()) }
}

async function perform(request) {
  if (request.op === 'open') return open(request)
  const op = client?.ops[request.op]
  if (op) return op(request)
  if (request.op !== 'close') throw new Rejected('_NOT_IMPLEMENTED', `no op ${request.op}`)
}

async function handle(request) {
  unanswered.add(request)
  const responded = perform(request).then(
    response => respond(request.id, response),
    error => respond(request.id, { error: describe(error) })
  )
  responded.then(() => unanswered.delete(request))
  if (request.op !== 'produce' && !request.async) await responded
}

/** Prints what a stuck client waits for. Node's whole report would include the environment. */
function printState() {
  const handles = process.report.getReport().libuv.filter(handle => handle.is_active)
  const state = { unanswered: [...unanswered].slice(0, 20).map(({ op }) => op), handles }
  process.stderr.write(`Node.js event loop: ${JSON.stringify(state, null, 1)}\n`)
}

async function main() {
  process.on('SIGQUIT', printState)
  readline
    .createInterface({ input: process.stdin })
    .on('line', line => {
      requests.push(JSON.parse(line))
      onRequest()
    })
    .on('close', () => process.exit(0)) // like a crash: no clean disconnect from the cluster
  for (;;) await handle(await nextRequest())
}

main()
