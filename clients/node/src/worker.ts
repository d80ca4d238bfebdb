// A worker of a queue group: it takes messages, runs a handler for each, and stops gracefully.
import type { Send } from './channel.js'
import type { Connection } from './connection.js'
import {
  type QueueMessage,
  QueueService,
  type WorkRequestSchema,
  type WorkResponse,
} from './generated/highwater/v1/queue_pb.js'
import { Lease } from './lease.js'
import { errorText, type Handler, handle } from './message.js'
import { checkInteger, refuseUnknown, TIMER_MS_MAX } from './options.js'
import { Outbox } from './outbox.js'
import { describe } from './record.js'
import { stopAtSignal } from './signals.js'

export interface WorkerOptions {
  /** How many messages are handled at a time. The default is 1. */
  concurrency?: number
  /** The name that operators see, which must be unique in the group. By default the node generates one. */
  name?: string
  /** How long running handlers have to finish when the worker stops. The default is 30 seconds. */
  drainMs?: number
  /** `false` leaves SIGTERM and Ctrl-C to the program. */
  signals?: boolean
}

interface Stream {
  send: Send<typeof WorkRequestSchema>
  /** How many more messages the node may send. */
  credit: number
  /** Whether messages of an earlier stream were unfinished when this one opened. */
  hasInherited: boolean
  isDraining: boolean
}

// While this many outcomes are unconfirmed, no more messages are requested.
const UNCONFIRMED_MAX = 1_000
// How long a stopping worker waits for a node to confirm its last outcomes: the rest of `drainMs`, within these limits.
const CONFIRM_MS_MIN = 2_000
const CONFIRM_MS_MAX = 10_000

/** A worker of a queue group; see `Client.worker`. */
export class Worker<T = unknown> {
  readonly #connection: Connection
  readonly #opening: { topic: string; group: string; worker: string }
  readonly #concurrency: number
  readonly #drainMs: number
  readonly #signals: boolean
  /** The leases whose handlers are running. */
  readonly #leases = new Set<Lease<T>>()
  readonly #outbox = new Outbox(() => this.#scheduleUpdate())
  readonly #finished = new AbortController()
  #stream: Stream | undefined
  #running: Promise<void> | undefined
  #isStopping = false
  #update: NodeJS.Immediate | undefined
  #drainEndsAt: number | undefined
  #drainTimer: NodeJS.Timeout | undefined
  #confirmTimer: NodeJS.Timeout | undefined

  constructor(connection: Connection, topic: string, group: string, options: WorkerOptions) {
    if (typeof options === 'function') throw new TypeError('pass the handler to run: worker(topic, group).run(handler)')
    const { concurrency = 1, name = '', drainMs = 30_000, signals = true, ...unknown } = options
    refuseUnknown(unknown, 'worker')
    checkInteger('concurrency', concurrency, 1, 2 ** 32 - 1)
    checkInteger('drainMs', drainMs, 0, TIMER_MS_MAX)
    this.#connection = connection
    this.#opening = { topic, group, worker: name }
    this.#concurrency = concurrency
    this.#drainMs = drainMs
    this.#signals = signals
  }

  /**
   * Handles messages until `stop` is called, the client is closed, or SIGTERM or Ctrl-C arrives. A lost connection is
   * logged and restored. Throws if the cluster refuses the worker, for example because its topic does not exist.
   */
  async run(handler: Handler<T>): Promise<void> {
    if (typeof handler !== 'function') throw new TypeError('run takes a function that handles a message')
    if (this.#running) throw new TypeError('a worker runs only once; create another one with client.worker')
    this.#running = this.#work(handler)
    await this.#running
  }

  /** Takes no more messages, and waits for the running handlers. A handler may call this, but must not await it. */
  async stop(): Promise<void> {
    this.#isStopping = true
    this.#scheduleUpdate()
    // The caller of `run` gets the error.
    await this.#running?.catch(() => {})
  }

  async #work(handler: Handler<T>): Promise<void> {
    const scope = this.#connection.scope(this.#finished.signal)
    const stop = () => this.stop()
    const restoreSignals = this.#signals ? stopAtSignal(stop) : undefined
    this.#connection.stoppers.add(stop)
    const session = {
      opened: (send: Stream['send']) => this.#opened(send),
      received: (answer: WorkResponse) => this.#received(answer, handler),
      ended: () => this.#ended(),
    }
    try {
      await this.#connection.stream(QueueService.method.work, session, scope.signal)
    } finally {
      this.#finished.abort()
      this.#abandonHandlers()
      clearTimeout(this.#drainTimer)
      clearTimeout(this.#confirmTimer)
      this.#connection.stoppers.delete(stop)
      restoreSignals?.()
    }
    if (this.#outbox.size > 0) {
      this.#connection.logger.warn('no node confirmed the last outcomes, so some messages may be delivered again')
    }
  }

  #opened(send: Stream['send']): void {
    const credit = this.#capacity()
    this.#stream = { send, credit, hasInherited: !this.#isIdle(), isDraining: false }
    send({ kind: { case: 'open', value: { ...this.#opening, credit } } })
    // An extension tells whether a lease has outlasted the previous stream.
    for (const lease of this.#leases) lease.extend()
    this.#scheduleUpdate()
  }

  #received({ kind }: WorkResponse, handler: Handler<T>): void {
    if (kind.case === 'opened') {
      this.#opening.worker = kind.value.worker
    } else if (kind.case === 'settled') {
      this.#outbox.answered(kind.value)
    } else if (kind.case === 'messages' && this.#stream) {
      this.#stream.credit -= kind.value.messages.length
      for (const message of kind.value.messages) void this.#handle(message, handler)
    }
    this.#scheduleUpdate()
  }

  #ended(): void {
    this.#stream = undefined
    this.#outbox.rewind()
    this.#scheduleUpdate()
  }

  async #handle(received: QueueMessage, handler: Handler<T>): Promise<void> {
    const { logger } = this.#connection
    const lease = new Lease<T>(received, this.#outbox, logger)
    const { message } = lease
    if (this.#isStopping) return message.release()

    this.#leases.add(lease)
    await handle(handler, message, error => {
      if (!message.signal.aborted)
        logger.warn(`attempt ${message.attempt} at ${describe(message)} failed: ${errorText(error)}`)
    })
    this.#leases.delete(lease)
    this.#scheduleUpdate()
  }

  /** Waits for the end of the event loop's turn, so that the outcomes of several handlers share a request. */
  #scheduleUpdate(): void {
    this.#update ??= setImmediate(() => {
      this.#update = undefined
      if (this.#finished.signal.aborted) return
      if (this.#stream) this.#sendRequests(this.#stream)
      if (this.#isStopping) this.#continueStopping()
    })
  }

  #sendRequests(stream: Stream): void {
    // A drain waits only for the messages of its own stream, so it would end a stream that others still need.
    if (this.#isStopping && !stream.isDraining && (!stream.hasInherited || this.#isIdle())) {
      stream.isDraining = true
      stream.send({ kind: { case: 'drain', value: {} } })
    }
    for (const batch of this.#outbox.batches()) stream.send({ kind: { case: 'settle', value: batch } })
    const messages = this.#capacity() - stream.credit
    if (messages > 0) {
      stream.credit += messages
      stream.send({ kind: { case: 'credit', value: { messages } } })
    }
  }

  #continueStopping(): void {
    this.#drainEndsAt ??= performance.now() + this.#drainMs
    if (this.#leases.size > 0) {
      this.#drainTimer ??= setTimeout(() => this.#abandonHandlers(), this.#drainMs)
    } else if (this.#stream || this.#outbox.size > 0) {
      const leftMs = this.#drainEndsAt - performance.now()
      const confirmMs = Math.max(CONFIRM_MS_MIN, Math.min(leftMs, CONFIRM_MS_MAX))
      this.#confirmTimer ??= setTimeout(() => this.#finished.abort(), confirmMs)
    } else {
      this.#finished.abort()
    }
  }

  #abandonHandlers(): void {
    for (const lease of this.#leases) lease.abandon()
    this.#leases.clear()
    this.#scheduleUpdate()
  }

  #capacity(): number {
    if (this.#isStopping || this.#outbox.size >= UNCONFIRMED_MAX) return 0
    return this.#concurrency - this.#leases.size
  }

  #isIdle(): boolean {
    return this.#leases.size === 0 && this.#outbox.size === 0
  }
}
