// The entry point of the client.
import { Access, type AccessOptions } from './access.js'
import { configureQueue, createTopic, type QueueOptions, type TopicOptions } from './admin.js'
import { type Admin, adminOf } from './calls.js'
import { Connection, type Logger } from './connection.js'
import { type ConsumeOptions, consume } from './group.js'
import { Job, type JobId, type RequestOptions, Submitter } from './jobs.js'
import { checkInteger, TIMER_MS_MAX } from './options.js'
import { outgoing, Producer, type PublishOptions } from './producer.js'
import type { Payload, Position, TopicRecord, Value } from './record.js'
import { type ReplayOptions, replay } from './replay.js'
import { Worker, type WorkerOptions } from './worker.js'

export interface ClientOptions extends AccessOptions {
  /** How long a call is retried before it throws. The default is 30 seconds. Workers and groups never give up. */
  timeoutMs?: number
  /** By default, warnings go to standard error. */
  logger?: Logger
}

const STANDARD_ERROR: Logger = { warn: message => console.warn(`highwater: ${message}`) }

/** A client of a cluster. It connects when it is used, and one is enough for a process. */
export class Client {
  /** The administrative calls, such as `admin.listTopics()`. */
  readonly admin: Admin
  readonly #connection: Connection
  readonly #producer: Producer
  readonly #submitter: Submitter

  /**
   * @param servers `HOST:PORT` of any node. Give several, in an array or separated by commas, so that one may be down.
   * The default is the variable HIGHWATER_SERVER, or else 127.0.0.1:7400.
   */
  constructor(servers?: string | readonly string[], options: ClientOptions = {}) {
    const { timeoutMs = 30_000, logger = STANDARD_ERROR, ...access } = options
    checkInteger('timeoutMs', timeoutMs, 1, TIMER_MS_MAX)
    const given = servers || process.env.HIGHWATER_SERVER || '127.0.0.1:7400'
    const addresses = typeof given === 'string' ? given.split(',') : given
    if (!Array.isArray(addresses)) throw new TypeError("the addresses come first: new Client('HOST:PORT', options)")
    this.#connection = new Connection(addresses, new Access(access), timeoutMs, logger)
    this.admin = adminOf(this.#connection)
    this.#producer = new Producer(this.#connection)
    this.#submitter = new Submitter(this.#connection, this.#producer)
  }

  /** Creates a topic unless it exists, and returns whether it is new. An existing topic is not changed. */
  createTopic(topic: string, options: TopicOptions = {}): Promise<boolean> {
    return createTopic(this.#connection, topic, options)
  }

  /** Creates a queue group, or changes the given settings of an existing one. */
  configureQueue(topic: string, group: string, options: QueueOptions = {}): Promise<void> {
    return configureQueue(this.#connection, topic, group, options)
  }

  /**
   * Publishes a record, and returns its position once a majority of the replicas has it. The client's retries store it
   * once. Concurrent calls are sent in batches, and keep their order within a partition.
   */
  async publish(topic: string, value: Value, options: PublishOptions = {}): Promise<Position> {
    const { partition, offset } = await this.#producer.publish(topic, outgoing(value, options))
    return { topic, partition, offset }
  }

  /** Returns a worker of a queue group. A missing group is created, and begins with the oldest record. */
  worker<T = unknown>(topic: string, group: string, options: WorkerOptions = {}): Worker<T> {
    return new Worker(this.#connection, topic, group, options)
  }

  /**
   * Reads as a member of a consumer group, which continues where it stopped. A record is done when the loop asks for
   * the next one, so a record at which the loop throws or breaks is read again.
   */
  consume<T = unknown>(
    topics: string | string[],
    group: string,
    options: ConsumeOptions = {},
  ): AsyncGenerator<TopicRecord<T>, void> {
    return consume(this.#connection, [topics].flat(), group, options)
  }

  /** Reads a topic without a group. The records of each partition are in order. */
  replay<T = unknown>(topic: string, options: ReplayOptions = {}): AsyncGenerator<TopicRecord<T>, void> {
    return replay(this.#connection, topic, options)
  }

  /** Stores a job for one queue group. The topic's other queue groups skip it. */
  async submit<R = unknown>(topic: string, group: string, value: Value, options: PublishOptions = {}): Promise<Job<R>> {
    return this.job(await this.#submitter.submit(topic, group, value, options))
  }

  /** Returns the job with this `id`, which another process may have submitted. */
  job<R = unknown>(id: JobId): Job<R> {
    return new Job(this.#connection, id)
  }

  /** Submits a job and waits for its result. The job expires with the timeout, so no worker starts it later. */
  request<R = unknown>(topic: string, group: string, value: Value, options: RequestOptions = {}): Promise<Payload<R>> {
    return this.#submitter.request(topic, group, value, options)
  }

  /** Stops the workers gracefully, leaves the groups, waits for the records being published, and disconnects. */
  async close(): Promise<void> {
    await Promise.all([...this.#connection.stoppers].map(stop => stop()))
    await this.#producer.flush()
    this.#connection.close()
  }
}
