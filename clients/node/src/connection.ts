// The connections to a cluster. Any node answers for all, so what fails at one node is repeated at the next.
import type { DescMessage, MessageInitShape, MessageShape } from '@bufbuild/protobuf'
import type { Access } from './access.js'
import { Channel, type Method, type Session } from './channel.js'
import { HighwaterError, withMayBeDone } from './errors.js'
import { pause, Scope } from './waiting.js'

/** Receives the problems that the client handles itself, such as a lost connection. `console` and pino fit. */
export interface Logger {
  warn(message: string): void
}

export interface CallOptions {
  timeoutMs?: number
  /** The signal of a scope from `Connection.scope`. */
  signal?: AbortSignal
  /** How long one node may take for its answer, even beyond `timeoutMs`. */
  attemptMs?: number
  /** If this is false, a request that may have been carried out is not sent again. */
  mayRepeat?: boolean
}

/** How long a request may ask a node to wait, for records or for a job. */
export const LONG_POLL_MS = 5_000
// How long one node may take for an answer before another is asked.
const ATTEMPT_MS = 2 * LONG_POLL_MS
// A repetition with less time would time out, and leave the outcome unknown.
const ATTEMPT_MS_MIN = 250
const WARNING_INTERVAL_MS = 30_000

export class Connection {
  readonly logger: Logger
  readonly timeoutMs: number
  /** The functions that stop the running workers and group members. They are awaited before the channels close. */
  readonly stoppers = new Set<() => Promise<void>>()
  readonly #open = new Scope()
  #current: Channel
  readonly #others: Channel[]
  #nextWarningAt = 0

  constructor(servers: readonly string[], access: Access, timeoutMs: number, logger: Logger) {
    const [first, ...others] = servers.map(server => new Channel(server.trim(), access))
    if (!first) throw new TypeError('the list of servers is empty: give HOST:PORT of at least one node')
    this.#current = first
    this.#others = others
    this.timeoutMs = timeoutMs
    this.logger = logger
  }

  close(): void {
    this.#open.abort(new HighwaterError('the client is closed; create another one', 'CLOSED'))
    for (const channel of [this.#current, ...this.#others]) channel.close()
  }

  /** Returns a scope that ends with the connection or with the signal. */
  scope(signal?: AbortSignal): Scope {
    this.#open.signal.throwIfAborted()
    return new Scope(this.#open.signal, signal)
  }

  /** Sends a request until it is answered or the time is up. By default it must be safe to repeat. */
  async call<I extends DescMessage, O extends DescMessage>(
    method: Method<I, O>,
    request: MessageInitShape<I>,
    options: CallOptions = {},
  ): Promise<MessageShape<O>> {
    const { timeoutMs = this.timeoutMs, signal = this.#open.signal, mayRepeat = true } = options
    const deadline = performance.now() + timeoutMs
    const untrusted = new Set<Channel>()
    let mayBeDone = false
    for (let failures = 0; ; failures++) {
      const channel = this.#current
      try {
        const usualMs = Math.max(ATTEMPT_MS_MIN, Math.min(ATTEMPT_MS, deadline - performance.now()))
        const answer = await channel.call(method, request, options.attemptMs ?? usualMs, signal)
        this.#nextWarningAt = 0
        return answer
      } catch (error) {
        signal.throwIfAborted()
        if (!(error instanceof HighwaterError)) throw error
        // A later refusal does not undo what an earlier attempt may have done.
        mayBeDone ||= error.mayBeDone
        const mayRetry = this.#failOver(channel, error, untrusted) && (mayRepeat || !mayBeDone)
        const pauseMs = backoffMs(failures)
        if (!mayRetry || performance.now() + pauseMs >= deadline) throw withMayBeDone(error, mayBeDone)
        await pause(pauseMs, signal)
      }
    }
  }

  /** Opens a stream again whenever it ends. Returns when the signal is aborted, and throws if a retry cannot help. */
  async stream<I extends DescMessage, O extends DescMessage>(
    method: Method<I, O>,
    session: Session<I, O>,
    signal: AbortSignal,
  ): Promise<void> {
    const untrusted = new Set<Channel>()
    let failures = 0
    const received = (answer: MessageShape<O>) => {
      session.received(answer)
      untrusted.clear()
      failures = 0
      this.#nextWarningAt = 0
    }
    while (!signal.aborted) {
      const channel = this.#current
      try {
        await channel.stream(method, { ...session, received }, signal)
      } catch (error) {
        if (signal.aborted) return
        if (!(error instanceof HighwaterError)) throw error
        const mayRetry = this.#failOver(channel, error, untrusted)
        if (!mayRetry) throw error
      }
      // This timer also keeps the process alive while no node is reachable.
      await pause(backoffMs(failures), signal)
      failures++
    }
  }

  /** Turns to the next node, or returns false if another attempt cannot help. */
  #failOver(failed: Channel, error: HighwaterError, untrusted: Set<Channel>): boolean {
    if (error.code === 'BAD_CERTIFICATE') {
      // One node's certificate may have expired. If that of every node fails, the settings are wrong.
      untrusted.add(failed)
      if (untrusted.size > this.#others.length) return false
    } else if (!error.retryable) {
      return false
    }
    if (performance.now() >= this.#nextWarningAt) {
      this.#nextWarningAt = performance.now() + WARNING_INTERVAL_MS
      this.logger.warn(`trying again: ${error.message}`)
    }
    if (failed === this.#current) {
      this.#others.push(failed)
      this.#current = this.#others.shift() ?? failed
    }
    return true
  }
}

/** The pauses are random, so that clients do not retry in step. */
function backoffMs(failures: number): number {
  const longest = Math.min(20 * 2 ** failures, 1_000)
  return longest * (0.5 + Math.random() / 2)
}
