// A member of a consumer group. A record is done, and may be committed, when the program asks for the next one.
import { countPartitions } from './admin.js'
import type { Send } from './channel.js'
import type { Connection } from './connection.js'
import { errorOfServer, hasCode, required } from './errors.js'
import {
  type AssignedPartition,
  GroupService,
  OffsetReset,
  type SessionCommitted,
  type SessionRecords,
  type SessionRequestSchema,
  type SessionResponse,
} from './generated/highwater/v1/group_pb.js'
import { Form } from './generated/highwater/v1/read_pb.js'
import { refuseUnknown } from './options.js'
import { recordsOf, sizeOf, type TopicRecord } from './record.js'
import { type Scope, Wakeup } from './waiting.js'

export interface ConsumeOptions {
  /** Where a group without committed offsets begins. The default is 'start'. */
  from?: 'start' | 'end'
  /** Ends the loop after the current record, which is then committed. */
  signal?: AbortSignal
}

interface PartitionName {
  topic: string
  partition: number
}

interface Partition extends PartitionName {
  /** The offset of the next record for the program. */
  position: bigint
  /** The offset of the first record that the program has not finished. */
  done: bigint
  committed?: bigint
  isRevoked?: boolean
}

// The node is told to pause while more than this waits for the program. So the credit need not limit anything.
const WAITING_BYTES_MAX = 8 << 20
const UNLIMITED_CREDIT = 1n << 62n
// How often the member commits, and shows that it is alive.
const TICK_MS = 5_000
// A program that works on one record for longer than this counts as dead, and its partitions go to others.
const RECORD_MS_MAX = 300_000
const LEAVE_MS = 10_000

export async function* consume<T>(
  connection: Connection,
  topics: string[],
  group: string,
  options: ConsumeOptions,
): AsyncGenerator<TopicRecord<T>, void> {
  const { from = 'start', signal, ...unknown } = options
  refuseUnknown(unknown, 'consume')
  if (typeof group !== 'string' || topics.length === 0) throw new TypeError("consume takes a topic and a group's name")
  if (from !== 'start' && from !== 'end') {
    throw new RangeError(`a group begins at 'start' or 'end', not at ${from}; use replay, or 'highwater group seek'`)
  }
  const scope = connection.scope(signal)
  const member = new Member<T>(connection, topics, group, from, scope.signal)
  const leave = () => member.leave()
  connection.stoppers.add(leave)
  try {
    for (let record = await member.next(); record; record = await member.next()) yield record
  } finally {
    await leave()
    connection.stoppers.delete(leave)
    scope.abort()
  }
}

function keyOf(name: PartitionName): string {
  return `${name.topic}/${name.partition}`
}

class Member<T> {
  readonly #connection: Connection
  readonly #topics: string[]
  readonly #group: string
  readonly #reset: OffsetReset
  readonly #stopped: AbortSignal
  readonly #membership: Scope
  readonly #running: Promise<void>
  readonly #wakeup = new Wakeup()
  readonly #partitions = new Map<string, Partition>()
  #identity = { memberId: '', generation: 0 }
  #send: Send<typeof SessionRequestSchema> | undefined
  #waiting: { partition: Partition; records: Iterator<TopicRecord<T>> }[] = []
  #waitingBytes = 0
  /** The partition of the record that the program is working on. */
  #current: { partition: Partition; since: number } | undefined
  #unansweredCommits = 0
  #failure: unknown
  #isResuming = false
  #isPaused = false
  #isLeaving = false

  constructor(connection: Connection, topics: string[], group: string, from: 'start' | 'end', stopped: AbortSignal) {
    this.#connection = connection
    this.#topics = topics
    this.#group = group
    this.#reset = from === 'start' ? OffsetReset.EARLIEST : OffsetReset.LATEST
    this.#stopped = stopped
    stopped.addEventListener('abort', this.#wakeup.notify)
    this.#membership = connection.scope()
    this.#running = this.#run()
  }

  /** Marks the previous record as done, and waits for another. Returns nothing once the member is to stop. */
  async next(): Promise<TopicRecord<T> | undefined> {
    if (this.#current && !this.#isLeaving) {
      const { partition } = this.#current
      partition.done = partition.position
      this.#current = undefined
      if (partition.isRevoked) this.#releaseRevoked()
    }
    while (!this.#stopped.aborted && !this.#isLeaving) {
      if (this.#failure) throw this.#failure
      const record = this.#takeWaiting()
      if (record) return record
      await this.#wakeup.wait()
    }
    return undefined
  }

  /** Commits what is done, and leaves the group. A record that the program still has is not done. */
  async leave(): Promise<void> {
    if (this.#isLeaving) return this.#running
    this.#isLeaving = true
    this.#wakeup.notify()
    if (!this.#send && this.#isCommitted()) this.#membership.abort()
    else if (!this.#isResuming) this.#sendLeave()
    const timer = setTimeout(() => this.#membership.abort(), LEAVE_MS)
    await this.#running
    clearTimeout(timer)
    if (!this.#isCommitted()) {
      this.#connection.logger.warn(
        `the last commit of the group ${this.#group} failed, so some records may be read again`,
      )
    }
  }

  async #run(): Promise<void> {
    const { signal } = this.#membership
    const ticker = setInterval(() => this.#tick(), TICK_MS)
    try {
      // The group would wait for a topic that does not exist.
      for (const topic of this.#topics) await countPartitions(this.#connection, topic, { signal, timeoutMs: Infinity })
      while (!signal.aborted) await this.#join()
    } catch (error) {
      this.#failure = error
    } finally {
      clearInterval(ticker)
      this.#membership.abort()
      this.#wakeup.notify()
    }
  }

  /** Is a member until it leaves, or until the group removes it. */
  async #join(): Promise<void> {
    const session = {
      opened: (send: Send<typeof SessionRequestSchema>) => this.#opened(send),
      received: (answer: SessionResponse) => this.#received(answer),
      ended: () => this.#ended(),
    }
    try {
      await this.#connection.stream(GroupService.method.session, session, this.#membership.signal)
    } catch (error) {
      if (this.#isLeaving || !hasCode(error, 'UNKNOWN_MEMBER', 'ILLEGAL_GENERATION')) throw error
      this.#connection.logger.warn(`joining the group ${this.#group} again: ${error.message}`)
      this.#identity = { memberId: '', generation: 0 }
      this.#partitions.clear()
    }
  }

  #opened(send: Send<typeof SessionRequestSchema>): void {
    const held = this.#held()
    for (const partition of held) partition.isRevoked = false
    this.#send = send
    this.#isResuming = held.length > 0
    const opening = {
      ...this.#identity,
      group: this.#group,
      subscription: { topics: this.#topics },
      reset: this.#reset,
      clientId: 'node',
      form: Form.RECORDS,
      creditBytes: UNLIMITED_CREDIT,
      held,
    }
    send({ kind: { case: 'open', value: opening } })
  }

  #ended(): void {
    this.#send = undefined
    // The next stream sends these records again.
    this.#waiting = []
    this.#waitingBytes = 0
    this.#isPaused = false
    if (this.#unansweredCommits > 0) this.#forgetCommits()
    this.#unansweredCommits = 0
    if (this.#isLeaving && this.#isCommitted()) this.#membership.abort()
  }

  #received({ kind }: SessionResponse): void {
    switch (kind.case) {
      case 'joined':
        this.#identity = { memberId: kind.value.memberId, generation: kind.value.generation }
        break
      case 'assigned':
        this.#onAssigned(kind.value.partitions)
        break
      case 'revoke':
        this.#onRevoked(kind.value.partitions)
        break
      case 'records':
        this.#onRecords(kind.value)
        break
      case 'committed':
        this.#onCommitted(kind.value)
        break
      case 'failed':
        throw errorOfServer(required(kind.value.error, 'error'))
    }
  }

  #onAssigned(assigned: AssignedPartition[]): void {
    if (this.#isResuming) {
      // The first list on a stream that continues another has all partitions that the member keeps.
      this.#isResuming = false
      const kept = new Set(assigned.map(keyOf))
      for (const key of this.#partitions.keys()) {
        if (!kept.has(key)) this.#partitions.delete(key)
      }
      if (this.#isLeaving) this.#sendLeave()
    }
    if (this.#isLeaving) return
    for (const { topic, partition, offset } of assigned) {
      const key = keyOf({ topic, partition })
      if (offset >= 0 && this.#partitions.get(key)?.position !== offset) {
        this.#partitions.set(key, { topic, partition, position: offset, done: offset })
      }
    }
    if (this.#isPaused) this.#setPaused(true)
  }

  #onRevoked(names: PartitionName[]): void {
    for (const name of names) {
      const partition = this.#partitions.get(keyOf(name))
      if (partition) partition.isRevoked = true
      else this.#send?.({ kind: { case: 'released', value: { partitions: [name] } } })
    }
    this.#releaseRevoked()
  }

  #onRecords(answer: SessionRecords): void {
    const partition = this.#partitions.get(keyOf(answer))
    if (!partition) return
    const records = recordsOf<T>(
      answer.topic,
      answer.partition,
      required(answer.read, 'records'),
      this.#connection.logger,
    )
    this.#waiting.push({ partition, records: records.values() })
    for (const record of records) this.#waitingBytes += sizeOf(record)
    if (!this.#isPaused && this.#waitingBytes > WAITING_BYTES_MAX) this.#setPaused(true)
    this.#wakeup.notify()
  }

  #onCommitted(answer: SessionCommitted): void {
    this.#unansweredCommits--
    const error = answer.error ?? answer.refused[0]?.error
    if (!error) return
    this.#connection.logger.warn(`offsets were not committed; the next commit repeats them: ${error.message}`)
    this.#forgetCommits()
  }

  #takeWaiting(): TopicRecord<T> | undefined {
    while (this.#waiting[0]) {
      const { partition, records } = this.#waiting[0]
      const next = records.next()
      if (next.done) {
        this.#waiting.shift()
        continue
      }
      this.#waitingBytes -= sizeOf(next.value)
      if (this.#isPaused && this.#waitingBytes < WAITING_BYTES_MAX / 4) this.#setPaused(false)
      if (this.#partitions.get(keyOf(partition)) !== partition) continue
      partition.position = BigInt(next.value.offset + 1)
      this.#current = { partition, since: performance.now() }
      return next.value
    }
    return undefined
  }

  #tick(): void {
    if (this.#current && performance.now() > this.#current.since + RECORD_MS_MAX) return
    this.#send?.({ kind: { case: 'heartbeat', value: {} } })
    this.#commit()
  }

  #commit(): void {
    const changed = this.#held().filter(partition => partition.committed !== partition.done)
    if (!this.#send || changed.length === 0) return
    for (const partition of changed) partition.committed = partition.done
    const offsets = changed.map(({ topic, partition, done }) => ({ topic, partition, offset: done }))
    this.#unansweredCommits++
    this.#send({ kind: { case: 'commit', value: { offsets } } })
  }

  /** Gives revoked partitions back, except the one whose record the program still has. */
  #releaseRevoked(): void {
    const partitions = this.#held().filter(partition => partition.isRevoked && partition !== this.#current?.partition)
    if (!this.#send || partitions.length === 0) return
    this.#commit()
    this.#send({ kind: { case: 'released', value: { partitions } } })
    for (const partition of partitions) this.#partitions.delete(keyOf(partition))
  }

  #sendLeave(): void {
    this.#commit()
    this.#send?.({ kind: { case: 'leave', value: {} } })
  }

  #setPaused(isPaused: boolean): void {
    this.#isPaused = isPaused
    this.#send?.({ kind: { case: isPaused ? 'pause' : 'resume', value: { partitions: this.#held() } } })
  }

  #forgetCommits(): void {
    for (const partition of this.#held()) partition.committed = undefined
  }

  #isCommitted(): boolean {
    return this.#held().every(partition => partition.committed === partition.done)
  }

  #held(): Partition[] {
    return [...this.#partitions.values()]
  }
}
