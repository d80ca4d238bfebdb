// The lease of one message: extends it while the handler runs, reports the outcome, and notices when it is lost.
import type { MessageInitShape } from '@bufbuild/protobuf'
import type { Logger } from './connection.js'
import { HighwaterError, required } from './errors.js'
import { ErrorCode } from './generated/highwater/v1/common_pb.js'
import { type OutcomeSchema, type QueueMessage, type Settled, SettledState } from './generated/highwater/v1/queue_pb.js'
import { Message, type Outcome } from './message.js'
import { durationToWire, TIMER_MS_MAX } from './options.js'
import type { Outbox } from './outbox.js'
import { describe, fromWire } from './record.js'

const LOST = [ErrorCode.LEASE_LOST, ErrorCode.MESSAGE_SETTLED]

export class Lease<T> {
  readonly message: Message<T>
  readonly #token: Uint8Array
  readonly #leaseMs: bigint
  readonly #outbox: Outbox
  readonly #logger: Logger
  readonly #controller = new AbortController()
  readonly #extender: NodeJS.Timeout
  #expiry: NodeJS.Timeout | undefined
  #isHeld = true
  #isExtending = false

  constructor(received: QueueMessage, outbox: Outbox, logger: Logger) {
    const fields = fromWire(received.topic, received.partition, required(received.record, 'record'))
    this.message = new Message(fields, received.attempt, this.#controller.signal, outcome => this.#settle(outcome))
    this.#token = received.token
    this.#leaseMs = received.leaseMs
    this.#outbox = outbox
    this.#logger = logger
    const leaseMs = Math.min(Number(received.leaseMs), TIMER_MS_MAX)
    this.#extender = setInterval(() => this.extend(), leaseMs / 3)
    this.#expireIn(leaseMs)
  }

  extend(): void {
    if (!this.#isHeld || this.#isExtending) return
    this.#isExtending = true
    const askedAt = performance.now()
    const kind = { case: 'extend', value: { leaseMs: this.#leaseMs } } as const
    this.#outbox.add({ token: this.#token, kind }, answer => this.#onExtended(answer, askedAt))
  }

  /** Gives the message back although its handler still runs. */
  abandon(): void {
    this.message.release()
    this.#abort(
      new HighwaterError(`the worker stopped before its handler finished ${describe(this.message)}`, 'CLOSED'),
    )
  }

  #onExtended(answer: Settled, askedAt: number): void {
    this.#isExtending = false
    if (!this.#isHeld) return
    if (answer.state === SettledState.EXTENDED) {
      // Counted from the request, so that the lease ends here no later than on the node.
      this.#expireIn(askedAt + Number(answer.leaseMs) - performance.now())
    } else if (!answer.error || LOST.includes(answer.error.code)) {
      this.#lose(answer.error?.message ?? 'the message is done')
    } else {
      this.#logger.warn(`the lease of ${describe(this.message)} was not extended: ${answer.error.message}`)
    }
  }

  #expireIn(ms: number): void {
    const expire = () => {
      // The stream needs an outcome, or the node would wait for one when the worker stops.
      this.message.fail('the lease has run out')
      this.#lose('it ran out, because no node extended it or the event loop was blocked')
    }
    clearTimeout(this.#expiry)
    this.#expiry = setTimeout(expire, Math.max(0, Math.min(ms, TIMER_MS_MAX)))
  }

  #settle(outcome: Outcome): void {
    if (!this.#isHeld) return
    this.#end()
    this.#outbox.add({ token: this.#token, kind: toWire(outcome) }, ({ error }) => {
      if (error) this.#lose(`its ${outcome.kind} was refused: ${error.message}`)
    })
  }

  #lose(reason: string): void {
    this.#end()
    this.#abort(new HighwaterError(`the lease of ${describe(this.message)} is lost: ${reason}`, 'LEASE_LOST'))
  }

  #abort(error: HighwaterError): void {
    if (this.#controller.signal.aborted) return
    this.#logger.warn(error.message)
    this.#controller.abort(error)
  }

  #end(): void {
    this.#isHeld = false
    clearInterval(this.#extender)
    clearTimeout(this.#expiry)
  }
}

function toWire(outcome: Outcome): MessageInitShape<typeof OutcomeSchema>['kind'] {
  const { reason, contentType } = outcome
  switch (outcome.kind) {
    case 'ack': {
      const value = outcome.result?.value
      const keepMs = durationToWire('keepMs', outcome.keepMs)
      return { case: 'ack', value: value ? { result: { value, contentType, keepMs } } : {} }
    }
    case 'fail':
      return { case: 'fail', value: { reason, retryAfterMs: durationToWire('retryAfterMs', outcome.retryAfterMs) } }
    case 'reject':
      return { case: 'reject', value: { reason } }
    case 'release':
      return { case: 'release', value: {} }
  }
}
