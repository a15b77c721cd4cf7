// Converts KafkaJS's errors to those of the client protocol.
'use strict'

/** librdkafka's names for the errors that have no Kafka error code. */
const CLIENT_ERRORS = {
  KafkaJSRequestTimeoutError: '_TIMED_OUT',
  KafkaJSLockTimeout: '_TIMED_OUT',
  KafkaJSConnectionError: '_TRANSPORT',
  KafkaJSConnectionClosedError: '_TRANSPORT',
  KafkaJSBrokerNotFound: '_TRANSPORT',
  KafkaJSNoBrokerAvailableError: '_TRANSPORT',
  KafkaJSSASLAuthenticationError: '_AUTHENTICATION',
}

/** An error of the adapter itself, or one of the library with the flags that the adapter sets. */
class Rejected extends Error {
  constructor(name, message, more = {}) {
    super(message)
    this.described = { name, message, ...more }
  }

  static from(error, flags) {
    const { name, message, ...more } = describe(error)
    return new Rejected(name, message, { ...more, ...flags })
  }
}

function describe(error) {
  if (error instanceof Rejected) return error.described
  const message = String(error.message)
  // KafkaJS wraps an error once for every retry loop that it passes.
  for (let cause = error; cause; cause = cause.cause) {
    if (Number.isInteger(cause.code)) {
      return { name: cause.type, code: cause.code, message, retriable: Boolean(cause.retriable) }
    }
    const name = CLIENT_ERRORS[cause.name]
    if (name) return { name, message, retriable: name !== '_AUTHENTICATION' }
  }
  return { name: error.name, message }
}

module.exports = { Rejected, describe }
