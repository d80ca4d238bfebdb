// Records as a program publishes and receives them.
import type { Logger } from './connection.js'
import type { Record as WireRecord } from './generated/highwater/v1/common_pb.js'
import type { ReadResponse } from './generated/highwater/v1/read_pb.js'

export type Data = string | Uint8Array

/** Strings and bytes are sent as they are, and `null` as a record without a value. Everything else is sent as JSON. */
export type Value = Data | object | number | boolean | null

/** An object, or a list of pairs if a name repeats. A number is sent as text. */
export type Headers = Record<string, Data | number | null> | Iterable<readonly [string, Data | number | null]>

/** The position of a record, which never changes. */
export interface Position {
  readonly topic: string
  readonly partition: number
  readonly offset: number
}

export interface Fields {
  timestamp: Date
  key: Buffer | null
  value: Buffer | null
  headers: [name: string, value: Buffer | null][]
}

/** A value is not JSON. If a handler lets this error escape, its message becomes a dead letter at once. */
export class DecodeError extends Error {
  override readonly name = 'DecodeError'
  // Private, so that logging the error does not print the value.
  readonly #payload: Payload

  constructor(payload: Payload, cause: unknown) {
    super(`the value cannot be decoded: ${cause}`, { cause })
    this.#payload = payload
  }

  isAbout(payload: Payload): boolean {
    return payload === this.#payload
  }
}

/** The value of a record, or the result of a job. */
export class Payload<T = unknown> {
  readonly value: Buffer | null

  constructor(value: Buffer | null) {
    this.value = value
  }

  /** Returns the value as text, which is empty if there is no value. */
  text(): string {
    return this.value?.toString() ?? ''
  }

  /** Parses the value as JSON. The type is not checked at run time. */
  json(): T {
    if (this.value === null) throw new DecodeError(this, this.whyNoValue())
    try {
      return JSON.parse(this.text())
    } catch (error) {
      throw new DecodeError(this, error)
    }
  }

  protected whyNoValue(): string {
    return 'the worker left no result, or the result has expired'
  }
}

/** A record that was read from a topic. */
export class TopicRecord<T = unknown> extends Payload<T> implements Position {
  readonly topic: string
  readonly partition: number
  readonly offset: number
  readonly timestamp: Date
  readonly key: Buffer | null
  /** Names may repeat. */
  readonly headers: Fields['headers']

  constructor(fields: Position & Fields) {
    super(fields.value)
    this.topic = fields.topic
    this.partition = fields.partition
    this.offset = fields.offset
    this.timestamp = fields.timestamp
    this.key = fields.key
    this.headers = fields.headers
  }

  get position(): Position {
    return { topic: this.topic, partition: this.partition, offset: this.offset }
  }

  /** Returns the first header with this name as text. */
  header(name: string): string | undefined {
    return this.headers.find(header => header[0] === name)?.[1]?.toString()
  }

  protected override whyNoValue(): string {
    return `the record at ${describe(this)} has no value`
  }
}

export function describe(position: Position): string {
  return `${position.topic}-${position.partition} offset ${position.offset}`
}

export function bytesOf(data: Data | null | undefined): Buffer | null {
  return data === null || data === undefined ? null : Buffer.from(data)
}

/** Returns the bytes of a value, and their media type if that is known. */
export function encodeValue(value: Value): { bytes: Buffer | null; contentType: string } {
  if (value === null || typeof value === 'string' || value instanceof Uint8Array) {
    return { bytes: bytesOf(value), contentType: '' }
  }
  const json = JSON.stringify(value)
  // JSON.stringify turns these into {}, and so would lose their content.
  const isOpaque = [Promise, Map, Set, ArrayBuffer, Blob].some(kind => value instanceof kind)
  if (json === undefined || isOpaque) {
    throw new TypeError(`a value must be a string, a Uint8Array or JSON data, not ${value?.constructor.name}`)
  }
  return { bytes: Buffer.from(json), contentType: 'application/json' }
}

export function encodeFields(value: Value, key?: Data | null, headers: Headers = {}): Fields {
  const { bytes, contentType } = encodeValue(value)
  const fields: Fields = { timestamp: new Date(), key: bytesOf(key), value: bytes, headers: [] }
  const pairs = Symbol.iterator in headers ? headers : Object.entries(headers)
  for (const [name, content] of pairs) addHeader(fields, name, content)
  const hasType = fields.headers.some(([name]) => name.toLowerCase() === 'content-type')
  if (contentType && !hasType) addHeader(fields, 'content-type', contentType)
  return fields
}

export function addHeader(fields: Fields, name: string, value: Data | number | null | undefined): void {
  if (value === undefined) return
  fields.headers.push([name, bytesOf(typeof value === 'number' ? String(value) : value)])
}

/** Estimates the memory that a record takes, which is more than its size in a batch. */
export function sizeOf(fields: Fields): number {
  let size = 200 + (fields.key?.length ?? 0) + (fields.value?.length ?? 0)
  for (const [name, value] of fields.headers) size += 20 + name.length + (value?.length ?? 0)
  return size
}

export function fromWire(topic: string, partition: number, record: WireRecord): Position & Fields {
  return {
    topic,
    partition,
    offset: Number(record.offset),
    timestamp: new Date(Number(record.timestampMs)),
    key: bytesOf(record.key),
    value: bytesOf(record.value),
    headers: record.headers.map(header => [header.name, bytesOf(header.value)]),
  }
}

export function recordsOf<T>(topic: string, partition: number, answer: ReadResponse, logger: Logger): TopicRecord<T>[] {
  for (const gap of answer.unreadable) {
    logger.warn(`${topic}-${partition}: skipped offsets ${gap.start} to ${gap.end - 1n}: ${gap.error?.message}`)
  }
  return answer.records.map(record => new TopicRecord(fromWire(topic, partition, record)))
}
