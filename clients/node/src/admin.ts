// Creating topics, and the settings of queue groups.
import type { CallOptions, Connection } from './connection.js'
import { hasCode, required } from './errors.js'
import { AdminService } from './generated/highwater/v1/admin_pb.js'
import { QueueOrder, QueueService } from './generated/highwater/v1/queue_pb.js'
import { checkInteger, durationToWire, refuseUnknown } from './options.js'

/** What is omitted has the cluster's default. */
export interface TopicOptions {
  partitions?: number
  replicas?: number
  /** Topic settings by name, such as `{ 'retention.ms': '7d' }`. */
  settings?: Record<string, string>
}

/** What is omitted stays as it is, or has its default in a new group. */
export interface QueueOptions {
  /** How long a message stays with a worker that no longer answers. The default is 30 seconds. */
  leaseMs?: number
  /** The number of failed attempts after which a message is a dead letter. The default is 5. */
  maxAttempts?: number
  /** A fixed pause before each retry. By default the pause doubles from a second up to a minute. */
  backoffMs?: number
  /** Whether the messages of a key or a partition are handled one at a time. The default is 'none'. */
  order?: 'none' | 'key' | 'partition'
}

const ORDERS = { none: QueueOrder.NONE, key: QueueOrder.KEY, partition: QueueOrder.PARTITION }

export async function countPartitions(connection: Connection, name: string, options?: CallOptions): Promise<number> {
  const answer = await connection.call(AdminService.method.describeTopic, { name }, options)
  return required(answer.topic, 'topic').partitions.length
}

export async function createTopic(connection: Connection, name: string, options: TopicOptions): Promise<boolean> {
  if (typeof options !== 'object') throw new TypeError('createTopic takes an object, such as { partitions: 3 }')
  const { partitions, replicas, settings, ...unknown } = options
  refuseUnknown(unknown, 'createTopic')
  checkInteger('partitions', partitions, 1)
  checkInteger('replicas', replicas, 1)
  try {
    await connection.call(AdminService.method.createTopic, { name, partitions, replicas, config: settings })
    return true
  } catch (error) {
    if (hasCode(error, 'TOPIC_EXISTS')) return false
    // A program that may only use a topic starts with the same call as one that may create it.
    if (hasCode(error, 'PERMISSION_DENIED') && (await isVisible(connection, name))) return false
    throw error
  }
}

async function isVisible(connection: Connection, topic: string): Promise<boolean> {
  try {
    await countPartitions(connection, topic)
    return true
  } catch (error) {
    if (hasCode(error, 'UNKNOWN_TOPIC', 'PERMISSION_DENIED')) return false
    throw error
  }
}

export async function configureQueue(
  connection: Connection,
  topic: string,
  group: string,
  options: QueueOptions,
): Promise<void> {
  const { leaseMs, maxAttempts, backoffMs, order, ...unknown } = options
  refuseUnknown(unknown, 'configureQueue')
  checkInteger('maxAttempts', maxAttempts, 1)
  if (order !== undefined && !Object.hasOwn(ORDERS, order)) {
    throw new RangeError(`order must be 'none', 'key' or 'partition', not '${order}'`)
  }
  const fixed = { case: 'fixed', value: { pauseMs: durationToWire('backoffMs', backoffMs) } } as const
  const settings = {
    leaseMs: durationToWire('leaseMs', leaseMs),
    attemptsMax: maxAttempts,
    backoff: backoffMs === undefined ? undefined : { kind: fixed },
    order: order && ORDERS[order],
  }
  await connection.call(QueueService.method.setQueue, { topic, group, settings })
}
