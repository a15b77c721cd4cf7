// The settings that producers and consumers share.
'use strict'

const { setTimeout: sleep } = require('node:timers/promises')
const { Kafka, logLevel } = require('kafkajs')
const { describe } = require('./errors')

const RECONNECT_MS = 500

/** Returns the options whose settings are present, as numbers. `names` maps options to settings. */
function numbers(config, names) {
  const present = Object.entries(names).filter(([, name]) => name in config)
  return Object.fromEntries(present.map(([option, name]) => [option, Number(config[name])]))
}

function security(config, login) {
  const protocol = (config['security.protocol'] ?? '').toUpperCase()
  const options = {}
  if (protocol.endsWith('SSL')) {
    options.ssl = {
      ca: config['ssl.truststore.certificates'],
      cert: config['ssl.keystore.certificate.chain'],
      key: config['ssl.keystore.key'],
    }
    if (config['ssl.endpoint.identification.algorithm'] === '') options.ssl.checkServerIdentity = () => {}
  }
  if (protocol.startsWith('SASL')) options.sasl = { mechanism: config['sasl.mechanism'].toLowerCase(), ...login }
  return options
}

/** Returns the entry point of the library for an `open` request. `onLog` sees its warnings. */
function kafkaFor({ config, sasl }, { retry, onLog = () => {} }) {
  return new Kafka({
    brokers: config['bootstrap.servers'].split(','),
    clientId: config['client.id'],
    ...numbers(config, { connectionTimeout: 'socket.connection.setup.timeout.ms' }),
    // A response may take twice this long: once on the leader and once in transit.
    ...('request.timeout.ms' in config && { requestTimeout: 2 * config['request.timeout.ms'] }),
    ...security(config, sasl),
    retry,
    logLevel: logLevel.WARN,
    // The default logger writes to stdout.
    logCreator: () => entry => {
      process.stderr.write(JSON.stringify(entry.log) + '\n')
      onLog(entry.log)
    },
  })
}

/** Repeats a call that needs the cluster, because every broker may be down when a client starts. */
async function whenConnected(call) {
  for (;;) {
    try {
      return await call()
    } catch (error) {
      if (!describe(error).retriable) throw error
      await sleep(RECONNECT_MS)
    }
  }
}

module.exports = { kafkaFor, numbers, whenConnected }
