// Jobs: messages for one queue group, whose results the sender can await. A request is a job with a time to live.
import { type Connection, LONG_POLL_MS } from './connection.js'
import { HighwaterError, hasCode, required, withMayBeDone } from './errors.js'
import {
  DeathCause,
  type DescribeMessageResponse,
  MessageEnding,
  MessageState,
  type MessageStatus,
  QueueService,
} from './generated/highwater/v1/queue_pb.js'
import { checkInteger, refuseUnknown, TIMER_MS_MAX } from './options.js'
import { outgoing, type Producer, type PublishOptions } from './producer.js'
import { addHeader, bytesOf, describe, Payload, type Position, type Value } from './record.js'
import { abortable, pause } from './waiting.js'

/** Identifies a job. It is plain data, so another process can get the result with `Client.job`. */
export interface JobId extends Position {
  readonly group: string
  /** Tells the job from one at the same offset of a later topic of the same name. */
  readonly topicId?: string
}

export interface WaitOptions {
  /** The default is the client's `timeoutMs`. */
  timeoutMs?: number
  /** Ends the wait with the signal's reason. */
  signal?: AbortSignal
}

export type RequestOptions = Omit<PublishOptions, 'ttlMs'> & WaitOptions

const UNREADABLE_PAUSE_MS = 200
// A node checks the permissions first, and then refuses this offset without asking the leader of any partition.
const NO_OFFSET = -1n

/** A stored job, whose result has the type R. */
export class Job<R = unknown> {
  readonly id: JobId
  readonly #connection: Connection

  constructor(connection: Connection, id: JobId) {
    checkId(id)
    this.#connection = connection
    this.id = id
  }

  /**
   * Waits until a worker has acked the job. The result's `value` is null if the worker left none, or if it has expired.
   * Throws `JOB_FAILED` or `JOB_EXPIRED` if the job ended otherwise. After `TIMEOUT`, the job is still in its queue.
   */
  async result(options: WaitOptions = {}): Promise<Payload<R>> {
    try {
      return await within(this.#connection, options, 'it', signal => awaitResult(this.#connection, this.id, signal))
    } catch (error) {
      throw aboutJob(this.id, error)
    }
  }
}

/** A missing or misspelled field would name another job. */
function checkId(id: JobId): void {
  const { topic: _topic, group: _group, partition, offset, topicId = '', ...unknown } = id
  refuseUnknown(unknown, "a job's id")
  checkInteger('partition', partition ?? Number.NaN, 0)
  checkInteger('offset', offset ?? Number.NaN, 0)
  if (typeof topicId !== 'string') throw new TypeError("the topicId of a job's id must be a string")
}

export class Submitter {
  readonly #connection: Connection
  readonly #producer: Producer
  readonly #queues = new Map<string, Promise<void>>()
  readonly #readableQueues = new Map<string, Promise<void>>()
  /** The queues that the user was not allowed to create, and whose results it may be denied too. */
  readonly #denied = new Set<string>()

  constructor(connection: Connection, producer: Producer) {
    this.#connection = connection
    this.#producer = producer
  }

  async submit(
    topic: string,
    group: string,
    value: Value,
    options: PublishOptions,
    { needsResult = false } = {},
  ): Promise<JobId> {
    const queue = `${topic}/${group}`
    const record = outgoing(value, options)
    addHeader(record, 'highwater-queue', queue)
    const created = once(this.#queues, queue, () => this.#createQueue(topic, group))
    const check = () => created.then(() => this.#checkReadable(topic, group))
    const ready = needsResult ? once(this.#readableQueues, queue, check) : created
    const position = await this.#producer.publish(topic, record, ready)
    return { ...position, group }
  }

  async request<R>(topic: string, group: string, value: Value, options: RequestOptions): Promise<Payload<R>> {
    const { timeoutMs = this.#connection.timeoutMs, signal, ...publishing } = options
    const what = `the request to ${topic}/${group}`
    let id: JobId | undefined
    try {
      return await within(this.#connection, { timeoutMs, signal }, what, async deadline => {
        id = await this.submit(topic, group, value, { ttlMs: timeoutMs, ...publishing }, { needsResult: true })
        return awaitResult<R>(this.#connection, id, deadline)
      })
    } catch (error) {
      if (!id) throw error
      throw aboutJob(id, hasCode(error, 'JOB_EXPIRED') ? timedOut(what, timeoutMs) : error)
    }
  }

  /** The group must exist before its first worker does, or a job would have no state to ask for. */
  async #createQueue(topic: string, group: string): Promise<void> {
    try {
      await this.#connection.call(QueueService.method.setQueue, { topic, group, ifMissing: true })
    } catch (error) {
      // A sender may be allowed only to write to the topic.
      if (hasCode(error, 'PERMISSION_DENIED')) this.#denied.add(`${topic}/${group}`)
      else throw error instanceof HighwaterError ? withMayBeDone(error, false) : error
    }
  }

  /** Throws unless the user may read the group's results. */
  async #checkReadable(topic: string, group: string): Promise<void> {
    if (!this.#denied.has(`${topic}/${group}`)) return
    try {
      await this.#connection.call(QueueService.method.describeMessage, { topic, group, offset: NO_OFFSET })
    } catch (error) {
      if (!(error instanceof HighwaterError)) throw error
      if (error.retryable || error.code === 'PERMISSION_DENIED') throw withMayBeDone(error, false)
    }
  }
}

/** Runs a step once for each queue, and again if it has failed. */
function once(steps: Map<string, Promise<void>>, queue: string, run: () => Promise<void>): Promise<void> {
  let step = steps.get(queue)
  if (!step) {
    step = run()
    steps.set(queue, step)
    step.catch(() => steps.delete(queue))
  }
  return step
}

/** Once a job is stored, a worker may have run it, whatever has ended the wait. */
function aboutJob(id: JobId, cause: unknown): unknown {
  if (!(cause instanceof HighwaterError)) return cause
  const hasEnded = cause.code === 'JOB_FAILED' || cause.code === 'JOB_EXPIRED'
  const message = hasEnded ? cause.message : `the job at ${describe(id)} may be done or may still run: ${cause.message}`
  const error = new HighwaterError(message, cause.code, { retryable: cause.retryable, mayBeDone: true })
  error.job = id
  return error
}

async function within<T>(
  connection: Connection,
  options: WaitOptions,
  what: string,
  work: (signal: AbortSignal) => Promise<T>,
): Promise<T> {
  const { timeoutMs = connection.timeoutMs, signal, ...unknown } = options
  refuseUnknown(unknown, 'result')
  checkInteger('timeoutMs', timeoutMs, 1, TIMER_MS_MAX)
  signal?.throwIfAborted()
  const scope = connection.scope(signal)
  const timer = setTimeout(() => scope.abort(timedOut(what, timeoutMs)), timeoutMs)
  try {
    return await abortable(work(scope.signal), scope.signal)
  } finally {
    clearTimeout(timer)
    scope.abort()
  }
}

function timedOut(what: string, timeoutMs: number): HighwaterError {
  const message = `${what} did not finish within ${timeoutMs} ms; check that its group has a worker, or raise timeoutMs`
  return new HighwaterError(message, 'TIMEOUT', { retryable: true, mayBeDone: true })
}

async function awaitResult<R>(connection: Connection, id: JobId, signal: AbortSignal): Promise<Payload<R>> {
  const request = { ...id, offset: BigInt(id.offset), waitMsMax: LONG_POLL_MS }
  while (true) {
    let answer: DescribeMessageResponse
    try {
      answer = await connection.call(QueueService.method.describeMessage, request, { signal, timeoutMs: Infinity })
    } catch (error) {
      // A stored job is not readable yet at a new leader, or behind an open transaction.
      // If the sender was not allowed to create the group, the first worker does.
      if (!hasCode(error, 'OFFSET_OUT_OF_RANGE', 'UNKNOWN_GROUP')) throw error
      await pause(UNREADABLE_PAUSE_MS, signal)
      continue
    }
    const status = required(answer.status, 'status')
    throwIfFailed(id, status)
    if (status.state === MessageState.DONE) return new Payload(bytesOf(answer.result?.value))
  }
}

function throwIfFailed(id: JobId, status: MessageStatus): void {
  const job = `the job at ${describe(id)}`
  if (status.death?.cause === DeathCause.EXPIRED || status.ending === MessageEnding.EXPIRED) {
    throw new HighwaterError(`${job} expired before a worker finished it`, 'JOB_EXPIRED')
  }
  if (status.state === MessageState.DEAD) {
    const reason = status.journal.at(-1)?.reason || 'its worker gave no reason'
    throw new HighwaterError(`${job} is a dead letter: ${reason}`, 'JOB_FAILED')
  }
  // An older node does not say how a message ended.
  if (status.ending !== MessageEnding.ACKED && status.ending !== MessageEnding.UNSPECIFIED) {
    throw new HighwaterError(`${job} was ${MessageEnding[status.ending]?.toLowerCase()}`, 'JOB_FAILED')
  }
}
