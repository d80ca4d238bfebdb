// Publishing: chooses the partition of each record, and limits the memory of the records that wait.
import { randomInt } from 'node:crypto'
import { countPartitions } from './admin.js'
import { partitionOfKey } from './batch.js'
import type { Connection } from './connection.js'
import { HighwaterError, hasCode, withMayBeDone } from './errors.js'
import { checkInteger, refuseUnknown } from './options.js'
import { PartitionWriter, type Written } from './partition-writer.js'
import {
  addHeader,
  type Data,
  encodeFields,
  type Fields,
  type Headers,
  type Position,
  sizeOf,
  type Value,
} from './record.js'

export interface PublishOptions {
  /** Records with the same key go to the same partition, in the order of the calls. */
  key?: Data | null
  headers?: Headers
  partition?: number
  /** Queue groups deliver the message after this time. */
  delayMs?: number
  /** Queue groups no longer deliver the message after this time. */
  ttlMs?: number
  /** From 0 to 9. Queue groups deliver 9 first, and the default is 4. */
  priority?: number
}

/** A record that is ready to be sent. */
export interface Outgoing extends Fields {
  partition: number | undefined
}

type Stored = Position & Written

interface Topic {
  partitions?: Promise<number>
  refreshAt: number
  turn: number
  writers: PartitionWriter[]
}

const RECORD_BYTES_MAX = 17 << 20
const BUFFER_BYTES_MAX = 64 << 20
const REFRESH_MS = 30_000

export function outgoing(value: Value, options: PublishOptions): Outgoing {
  const { key, headers, partition, delayMs, ttlMs, priority, ...unknown } = options
  refuseUnknown(unknown, 'a record')
  checkInteger('partition', partition, 0)
  checkInteger('delayMs', delayMs, 0)
  checkInteger('ttlMs', ttlMs, 1)
  checkInteger('priority', priority, 0, 9)
  const fields = encodeFields(value, key, headers)
  addHeader(fields, 'delay', delayMs)
  addHeader(fields, 'ttl', ttlMs)
  addHeader(fields, 'priority', priority)
  return { ...fields, partition }
}

export class Producer {
  readonly #connection: Connection
  readonly #topics = new Map<string, Topic>()
  readonly #unfinished = new Set<Promise<Stored>>()
  #bytes = 0

  constructor(connection: Connection) {
    this.#connection = connection
  }

  /** Publishes a record, as soon as `ready` has resolved. */
  async publish(topic: string, record: Outgoing, ready?: Promise<unknown>): Promise<Stored> {
    const size = sizeOf(record)
    if (size > RECORD_BYTES_MAX) {
      const message = `a record for ${topic} exceeds 17 MiB, which no topic allows; store its value elsewhere`
      throw new HighwaterError(message, 'BATCH_TOO_LARGE')
    }
    if (this.#bytes + size > BUFFER_BYTES_MAX) {
      const message = `64 MiB of records wait to be stored; await earlier calls before publishing more to ${topic}`
      throw new HighwaterError(message, 'BUFFER_FULL', { retryable: true })
    }
    const stored = this.#write(topic, record, ready)
    this.#unfinished.add(stored)
    this.#bytes += size
    try {
      return await stored
    } finally {
      this.#unfinished.delete(stored)
      this.#bytes -= size
    }
  }

  async flush(): Promise<void> {
    while (this.#unfinished.size > 0) await Promise.allSettled(this.#unfinished)
  }

  async #write(name: string, record: Outgoing, ready?: Promise<unknown>): Promise<Stored> {
    const deadline = performance.now() + this.#connection.timeoutMs
    await ready
    const topic: Topic = this.#topics.get(name) ?? { refreshAt: 0, turn: randomInt(1 << 30), writers: [] }
    this.#topics.set(name, topic)
    const partition = choosePartition(topic, record, await this.#partitions(name, topic))
    topic.writers[partition] ??= new PartitionWriter(this.#connection, name, partition)
    try {
      const written = await topic.writers[partition].write(record, deadline)
      return { topic: name, partition, ...written }
    } catch (error) {
      if (hasCode(error, 'UNKNOWN_TOPIC', 'UNKNOWN_PARTITION')) topic.refreshAt = 0
      throw error
    }
  }

  /** Concurrent calls await the same promise, which keeps their records in order. */
  #partitions(name: string, topic: Topic): Promise<number> {
    if (!topic.partitions || performance.now() >= topic.refreshAt) topic.partitions = this.#refresh(name, topic)
    return topic.partitions
  }

  async #refresh(name: string, topic: Topic): Promise<number> {
    topic.refreshAt = Infinity
    try {
      const partitions = await countPartitions(this.#connection, name)
      topic.refreshAt = performance.now() + REFRESH_MS
      return partitions
    } catch (error) {
      topic.refreshAt = 0
      throw error instanceof HighwaterError ? withMayBeDone(error, false) : error
    }
  }
}

function choosePartition(topic: Topic, record: Outgoing, partitions: number): number {
  if (record.partition !== undefined) return record.partition
  if (record.key) return partitionOfKey(record.key, partitions)
  topic.turn++
  return topic.turn % partitions
}
