// Writes to one partition as an idempotent producer. One batch is in flight, while later records gather for the next.
import { setImmediate as nextTurn } from 'node:timers/promises'
import { encodeBatch, type Stamp } from './batch.js'
import type { Connection } from './connection.js'
import { HighwaterError, hasCode, required, withMayBeDone } from './errors.js'
import { ProduceService } from './generated/highwater/v1/produce_pb.js'
import { type Fields, sizeOf } from './record.js'

/** The place of a record in its partition. An older node leaves the id of the topic empty. */
export interface Written {
  readonly offset: number
  readonly topicId: string
}

interface Batch {
  records: { fields: Fields; resolve(written: Written): void; reject(error: unknown): void }[]
  bytes: number
  deadline: number
}

const BATCH_BYTES_MAX = 512 << 10
// The records of a batch share a deadline, so a much younger record begins another batch.
const BATCH_AGE_MS_MAX = 250
const EPOCH_MAX = 2 ** 15 - 2
const SEQUENCES = 2 ** 31

export class PartitionWriter {
  readonly #connection: Connection
  readonly #topic: string
  readonly #partition: number
  readonly #waiting: Batch[] = []
  #stamp: Stamp | undefined
  #isSending = false

  constructor(connection: Connection, topic: string, partition: number) {
    this.#connection = connection
    this.#topic = topic
    this.#partition = partition
  }

  /** Returns the place of the record once it is stored. */
  write(fields: Fields, deadline: number): Promise<Written> {
    return new Promise((resolve, reject) => {
      const size = sizeOf(fields)
      let batch = this.#waiting.at(-1)
      if (!batch || batch.bytes + size > BATCH_BYTES_MAX || deadline > batch.deadline + BATCH_AGE_MS_MAX) {
        batch = { records: [], bytes: 0, deadline }
        this.#waiting.push(batch)
      }
      batch.records.push({ fields, resolve, reject })
      batch.bytes += size
      if (!this.#isSending) void this.#sendWaiting()
    })
  }

  async #sendWaiting(): Promise<void> {
    this.#isSending = true
    // Records that are published together share a batch.
    await nextTurn()
    for (let batch = this.#waiting.shift(); batch; batch = this.#waiting.shift()) {
      await this.#deliver(batch.records, batch.deadline)
    }
    this.#isSending = false
  }

  /** Resolves or rejects each of the records. */
  async #deliver(records: Batch['records'], deadline: number): Promise<void> {
    const hasWritten = Boolean(this.#stamp?.sequence)
    try {
      const contents = records.map(record => record.fields)
      const { offset, topicId } = await this.#produce(contents, deadline)
      for (const [index, record] of records.entries()) record.resolve({ offset: offset + index, topicId })
    } catch (error) {
      this.#beginEpoch(error)
      // In a new epoch, the partition would not recognize a repetition. So only what was refused is sent again.
      const isRefused = error instanceof HighwaterError && !error.mayBeDone
      if (isRefused && hasWritten && hasCode(error, 'UNKNOWN_PRODUCER', 'OUT_OF_ORDER_SEQUENCE', 'PRODUCER_FENCED')) {
        await this.#deliver(records, deadline)
      } else if (isRefused && records.length > 1 && hasCode(error, 'BATCH_TOO_LARGE', 'INVALID_BATCH')) {
        // One bad record must not fail its neighbours.
        const half = Math.ceil(records.length / 2)
        await this.#deliver(records.slice(0, half), deadline)
        await this.#deliver(records.slice(half), deadline)
      } else {
        for (const record of records) record.reject(error)
      }
    }
  }

  async #produce(records: Fields[], deadline: number): Promise<Written> {
    this.#stamp ??= await this.#register(deadline)
    const payload = { case: 'batch', value: encodeBatch(records, this.#stamp) } as const
    const request = { topic: this.#topic, partition: this.#partition, payload }
    const { result } = await this.#connection.call(ProduceService.method.produce, request, this.#timeLeft(deadline))
    const ack = required(result.case === 'ack' ? result.value : undefined, 'acknowledgement')
    this.#stamp.sequence = (this.#stamp.sequence + records.length) % SEQUENCES
    return { offset: Number(ack.baseOffset), topicId: ack.topicId }
  }

  async #register(deadline: number): Promise<Stamp> {
    try {
      const answer = await this.#connection.call(ProduceService.method.initProducer, {}, this.#timeLeft(deadline))
      return { producerId: answer.producerId, epoch: answer.producerEpoch, sequence: 0 }
    } catch (error) {
      throw error instanceof HighwaterError ? withMayBeDone(error, false) : error
    }
  }

  #timeLeft(deadline: number): { timeoutMs: number } {
    const timeoutMs = deadline - performance.now()
    if (timeoutMs > 0) return { timeoutMs }
    const message = `a record for ${this.#topic}-${this.#partition} timed out before it was sent; publish it again`
    throw new HighwaterError(message, 'TIMEOUT', { retryable: true })
  }

  /** A failed batch may have used its sequence numbers. A new epoch counts from 0, and keeps a late copy out. */
  #beginEpoch(error: unknown): void {
    if (this.#stamp && this.#stamp.epoch < EPOCH_MAX && !hasCode(error, 'PRODUCER_FENCED')) {
      this.#stamp = { ...this.#stamp, epoch: this.#stamp.epoch + 1, sequence: 0 }
    } else {
      this.#stamp = undefined
    }
  }
}
