// A message of a queue group, and how a handler's return or exception becomes its outcome.
import { inspect } from 'node:util'
import { checkInteger, refuseUnknown } from './options.js'
import { DecodeError, encodeValue, type Fields, Payload, type Position, TopicRecord, type Value } from './record.js'

/** Returning acks the message, with the returned value as its result. Throwing fails the attempt. */
export type Handler<T = unknown> = (message: Message<T>) => unknown

/** What a handler decided about its message. */
export interface Outcome {
  kind: 'ack' | 'fail' | 'reject' | 'release'
  /** With 'ack': the result, its media type, and how long it is kept. */
  result?: Payload
  contentType?: string
  keepMs?: number
  /** With 'fail' and 'reject'. */
  reason?: string
  /** With 'fail'. */
  retryAfterMs?: number
}

// The limits of a node.
const REASON_LENGTH_MAX = 512
const RESULT_BYTES_MAX = 64 << 10
const KEEP_MS_MAX = 7 * 24 * 3_600_000

/** A message that is leased to this worker until it has an outcome. The first outcome counts. */
export class Message<T = unknown> extends TopicRecord<T> {
  /** The number of this attempt, from 1. */
  readonly attempt: number
  /**
   * Aborted when another worker may have the message. The reason is a `HighwaterError` with the code `LEASE_LOST`, or
   * `CLOSED` if the worker has stopped. Pass it to `fetch` and to other calls that take long.
   */
  readonly signal: AbortSignal
  readonly #report: (outcome: Outcome) => void
  #outcome: Outcome | undefined

  /** Workers create messages. A test uses `testMessage` of 'highwater/testing'. */
  constructor(fields: Position & Fields, attempt: number, signal: AbortSignal, report: (outcome: Outcome) => void) {
    super(fields)
    this.attempt = attempt
    this.signal = signal
    this.#report = report
  }

  get outcome(): Outcome | undefined {
    return this.#outcome
  }

  /** Finishes the message. A result has at most 64 KiB, and is kept for an hour, or for `keepMs` up to seven days. */
  ack(result: Value = null, options: { keepMs?: number } = {}): void {
    const { keepMs, ...unknown } = options
    refuseUnknown(unknown, 'ack')
    checkInteger('keepMs', keepMs, 1, KEEP_MS_MAX)
    const { bytes, contentType } = encodeValue(result)
    if (bytes && bytes.length + contentType.length > RESULT_BYTES_MAX) {
      throw new RangeError(`a result of ${bytes.length} bytes exceeds the limit of 64 KiB; store it elsewhere`)
    }
    this.#settle(bytes ? { kind: 'ack', result: new Payload(bytes), contentType, keepMs } : { kind: 'ack' })
  }

  /** Retries the message after `retryAfterMs` or the group's back-off. Too many failures make it a dead letter. */
  fail(reason = '', options: { retryAfterMs?: number } = {}): void {
    const { retryAfterMs, ...unknown } = options
    refuseUnknown(unknown, 'fail')
    checkInteger('retryAfterMs', retryAfterMs, 0)
    this.#settle({ kind: 'fail', reason: reasonOf(reason), ...options })
  }

  /** Makes the message a dead letter at once, because a retry cannot help. */
  reject(reason = ''): void {
    this.#settle({ kind: 'reject', reason: reasonOf(reason) })
  }

  /** Gives the message back to the queue. The attempt does not count. */
  release(): void {
    this.#settle({ kind: 'release' })
  }

  #settle(outcome: Outcome): void {
    if (this.#outcome) return
    this.#outcome = outcome
    this.#report(outcome)
  }
}

/** Runs a handler, and gives the message an outcome unless the handler has done so. */
export async function handle<T>(
  handler: Handler<T>,
  message: Message<T>,
  onError?: (error: unknown) => void,
): Promise<void> {
  let hasReturned = false
  try {
    const result = await handler(message)
    hasReturned = true
    if (!message.outcome) message.ack(result as Value | undefined)
  } catch (error) {
    // If the result cannot be stored, a retry would only repeat the handler's work.
    if (hasReturned) message.reject(`the handler's result cannot be stored: ${reasonOf(error)}`)
    else if (error instanceof DecodeError && error.isAbout(message)) message.reject(error.message)
    else message.fail(reasonOf(error))
    onError?.(error)
  }
}

function reasonOf(error: unknown): string {
  const format = typeof error === 'string' || error instanceof Error ? String : inspect
  return errorText(error, format).slice(0, REASON_LENGTH_MAX)
}

/** Formatting an error runs the application's code, which may throw too. */
export function errorText(error: unknown, format: (error: unknown) => string = inspect): string {
  try {
    return format(error)
  } catch {
    return 'an error that cannot be converted to text'
  }
}
