// The module 'highwater/testing': handlers without a broker, and a real node for a test.
import { type Handler, handle, Message, type Outcome } from './message.js'
import { refuseUnknown } from './options.js'
import { type Data, encodeFields, type Headers, type Position, type Value } from './record.js'

export { type NodeOptions, startNode, type TestNode } from './test-node.js'

export interface MessageOptions extends Partial<Position> {
  key?: Data
  headers?: Headers
  attempt?: number
  /** Abort it to test what the handler does when its lease is lost. */
  signal?: AbortSignal
}

/** Builds a message as a worker would receive it. `message.outcome` shows what a handler has called. */
export function testMessage<T = unknown>(value: Value, options: MessageOptions = {}): Message<T> {
  const { topic = 'test', partition = 0, offset = 0, key, headers, attempt = 1, signal, ...unknown } = options
  refuseUnknown(unknown, 'a test message')
  const fields = { topic, partition, offset, ...encodeFields(value, key, headers) }
  return new Message(fields, attempt, signal ?? new AbortController().signal, () => {})
}

/** Calls a handler with a value or a built message, and returns the outcome that a worker would report. */
export async function runHandler<T>(handler: Handler<T>, value: Value, options?: MessageOptions): Promise<Outcome> {
  if (value instanceof Message && options) throw new TypeError('give the options of a built message to testMessage')
  const message = value instanceof Message ? value : testMessage<T>(value, options)
  await handle(handler, message)
  return message.outcome as Outcome
}
