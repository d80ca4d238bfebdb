// The public names of the module 'highwater'.
export type { QueueOptions, TopicOptions } from './admin.js'
export type { Admin } from './calls.js'
export { Client, type ClientOptions } from './client.js'
export type { Logger } from './connection.js'
export { type Code, HighwaterError } from './errors.js'
export type { ConsumeOptions } from './group.js'
export type { Job, JobId, RequestOptions, WaitOptions } from './jobs.js'
export type { Handler, Message, Outcome } from './message.js'
export type { PublishOptions } from './producer.js'
export {
  type Data,
  DecodeError,
  type Headers,
  type Payload,
  type Position,
  type TopicRecord,
  type Value,
} from './record.js'
export type { ReplayOptions, Start } from './replay.js'
export type { Worker, WorkerOptions } from './worker.js'
