// Reading a topic without a group, from an offset, a record's position or a time.
import { inspect } from 'node:util'
import type { MessageInitShape } from '@bufbuild/protobuf'
import { countPartitions } from './admin.js'
import { type CallOptions, type Connection, LONG_POLL_MS } from './connection.js'
import {
  Form,
  type PartitionOffset,
  type PositionSchema,
  type ReadResponse,
  ReadService,
} from './generated/highwater/v1/read_pb.js'
import { checkInteger, refuseUnknown } from './options.js'
import { describe, type Position, recordsOf, type TopicRecord } from './record.js'
import { pause, Wakeup } from './waiting.js'

/** Where a replay begins. An offset and a position belong to one partition, so only that partition is read. */
export type Start = 'start' | 'end' | number | Position | Date

export interface ReplayOptions {
  /** The default is 'start'. */
  from?: Start
  /** Reads only this partition. An offset needs it, unless the topic has a single partition. */
  partition?: number
  /** Waits for new records. By default the loop ends with the records that existed when it began. */
  follow?: boolean
  /** Ends the loop. */
  signal?: AbortSignal
}

type WirePosition = MessageInitShape<typeof PositionSchema>

// Each partition has at most one answer of this size in memory.
const READ_BYTES_MAX = 512 << 10
const NEW_PARTITIONS_MS = 30_000

export async function* replay<T>(
  connection: Connection,
  topic: string,
  options: ReplayOptions,
): AsyncGenerator<TopicRecord<T>, void> {
  const { from = 'start', partition, follow = false, signal, ...unknown } = options
  refuseUnknown(unknown, 'replay')
  if (from === 'end' && !follow) throw new RangeError("a replay from 'end' reads nothing unless follow is true")
  const position = toWire(from)
  const only = onlyPartition(topic, from, partition)
  const scope = connection.scope(signal)
  try {
    const reader = new Reader(connection, topic, follow, scope.signal)
    if (only === undefined) await reader.startAll(position)
    else await reader.start([only], position)
    yield* reader.records<T>()
  } catch (error) {
    // A replay with an end must not look complete if closing the client cut it short.
    const isStopped = follow ? scope.signal.aborted : signal?.aborted
    if (!isStopped) throw error
  } finally {
    scope.abort()
  }
}

function toWire(from: Start): WirePosition {
  if (from === 'start' || from === 'end') return { at: { case: from, value: {} } }
  if (from instanceof Date) {
    checkInteger("the time in 'from'", from.getTime(), 0)
    return { at: { case: 'timestampMs', value: BigInt(from.getTime()) } }
  }
  const offset = typeof from === 'number' ? from : from?.offset
  if (offset === undefined) {
    throw new TypeError(`from must be 'start', 'end', an offset, a position or a Date, not ${inspect(from)}`)
  }
  checkInteger('an offset', offset, 0)
  return { at: { case: 'offset', value: BigInt(offset) } }
}

function onlyPartition(topic: string, from: Start, partition: number | undefined): number | undefined {
  checkInteger('partition', partition, 0)
  if (typeof from !== 'object' || from instanceof Date) return partition
  if (from.topic !== topic || (partition !== undefined && partition !== from.partition)) {
    throw new RangeError(`the position ${describe(from)} is in another topic or partition than the replay`)
  }
  return from.partition
}

class Reader {
  readonly #connection: Connection
  readonly #topic: string
  readonly #follows: boolean
  readonly #options: CallOptions & { signal: AbortSignal }
  readonly #answers: { partition: number; end: number; answer: ReadResponse }[] = []
  readonly #wakeup = new Wakeup()
  #tasks = 0
  #failure: unknown
  /** The topic to which the offsets belong; empty until a node has told it. */
  #topicId = ''

  constructor(connection: Connection, topic: string, follows: boolean, signal: AbortSignal) {
    this.#connection = connection
    this.#topic = topic
    this.#follows = follows
    this.#options = { signal, timeoutMs: follows ? Infinity : connection.timeoutMs }
  }

  async startAll(position: WirePosition): Promise<void> {
    const count = await countPartitions(this.#connection, this.#topic, this.#options)
    if (position.at?.case === 'offset' && count > 1) {
      const advice = "give partition too, or replay from a record's position or a Date"
      throw new RangeError(`${this.#topic} has ${count} partitions, and each has its own offsets; ${advice}`)
    }
    await this.start([...Array(count).keys()], position)
    if (this.#follows) void this.#track(this.#watchPartitions(count))
  }

  async start(partitions: number[], position: WirePosition): Promise<void> {
    const request = { topic: this.#topic, positions: partitions.map(partition => ({ partition, position })) }
    const { offsets } = await this.#connection.call(ReadService.method.lookupOffsets, request, this.#options)
    for (const found of offsets) {
      // An offset that the partition does not have must fail, and not become the nearest one.
      const offset = position.at?.case === 'offset' ? position.at.value : found.offset
      void this.#track(this.#read(found.partition, offset, this.#endOf(found)))
    }
  }

  async *records<T>(): AsyncGenerator<TopicRecord<T>, void> {
    while (this.#tasks > 0 || this.#answers.length > 0 || this.#failure) {
      if (this.#failure) throw this.#failure
      const next = this.#answers.shift()
      if (!next) {
        await this.#wakeup.wait()
        continue
      }
      const { partition, end, answer } = next
      if (answer.nextOffset < end) void this.#track(this.#read(partition, answer.nextOffset, end))
      for (const record of recordsOf<T>(this.#topic, partition, answer, this.#connection.logger)) {
        this.#options.signal.throwIfAborted()
        if (record.offset < end) yield record
      }
    }
  }

  #endOf(found: PartitionOffset): number {
    return this.#follows ? Infinity : Number(found.lastStableOffset ?? found.highWatermark)
  }

  async #read(partition: number, offset: bigint, end: number): Promise<void> {
    const request = {
      topic: this.#topic,
      topicId: this.#topicId,
      partition,
      from: toWire(Number(offset)),
      form: Form.RECORDS,
      bytesMax: READ_BYTES_MAX,
      waitMsMax: offset < end ? LONG_POLL_MS : 0,
    }
    const answer = await this.#connection.call(ReadService.method.read, request, this.#options)
    this.#topicId ||= answer.topicId
    this.#answers.push({ partition, end, answer })
  }

  /** Reads the partitions that are added later from their start. */
  async #watchPartitions(initial: number): Promise<void> {
    let known = initial
    while (true) {
      await pause(NEW_PARTITIONS_MS, this.#options.signal)
      const count = await countPartitions(this.#connection, this.#topic, this.#options)
      for (; known < count; known++) await this.start([known], toWire('start'))
    }
  }

  async #track(task: Promise<void>): Promise<void> {
    this.#tasks++
    try {
      await task
    } catch (error) {
      this.#failure ??= error
    }
    this.#tasks--
    this.#wakeup.notify()
  }
}
