// Kafka's record batch of format 2, and its choice of a partition for a key; see docs/internals/format.md.
//
// The client encodes batches itself, because only a batch carries a producer's sequence number. Plain records can be
// retried only with idempotency keys, of which a partition takes about 130 a second.
import { BinaryWriter } from '@bufbuild/protobuf/wire'
import type { Fields } from './record.js'

/** What lets a partition recognize a batch that it has already stored. */
export interface Stamp {
  producerId: bigint
  epoch: number
  sequence: number
}

// Where the fields of the header begin. The base offset and the attributes stay zero.
const AT = {
  length: 8,
  leaderEpoch: 12,
  magic: 16,
  checksum: 17,
  attributes: 21,
  lastOffsetDelta: 23,
  firstTimestamp: 27,
  maxTimestamp: 35,
  producerId: 43,
  epoch: 51,
  sequence: 53,
  count: 57,
  records: 61,
}

export function encodeBatch(records: Fields[], stamp: Stamp): Buffer {
  const times = records.map(record => record.timestamp.getTime())
  const firstTime = times[0] ?? 0
  const body = new BinaryWriter()
  for (const [index, record] of records.entries()) writeBytes(body, encodeRecord(record, index, firstTime))

  const batch = Buffer.concat([Buffer.alloc(AT.records), body.finish()])
  batch.writeInt32BE(batch.length - AT.leaderEpoch, AT.length)
  batch.writeInt32BE(-1, AT.leaderEpoch)
  batch.writeInt8(2, AT.magic)
  batch.writeInt32BE(records.length - 1, AT.lastOffsetDelta)
  batch.writeBigInt64BE(BigInt(firstTime), AT.firstTimestamp)
  batch.writeBigInt64BE(BigInt(Math.max(...times)), AT.maxTimestamp)
  batch.writeBigInt64BE(stamp.producerId, AT.producerId)
  batch.writeInt16BE(stamp.epoch, AT.epoch)
  batch.writeInt32BE(stamp.sequence, AT.sequence)
  batch.writeInt32BE(records.length, AT.count)
  batch.writeInt32BE(crc32c(batch.subarray(AT.attributes)), AT.checksum)
  return batch
}

// Kafka's variable-length integers are the signed ones of Protocol Buffers.
function encodeRecord(record: Fields, offsetDelta: number, firstTime: number): Uint8Array {
  const writer = new BinaryWriter()
  writer.uint32(0) // attributes
  writer.sint64(record.timestamp.getTime() - firstTime)
  writer.sint32(offsetDelta)
  writeBytes(writer, record.key)
  writeBytes(writer, record.value)
  writer.sint32(record.headers.length)
  for (const [name, value] of record.headers) {
    writeBytes(writer, Buffer.from(name))
    writeBytes(writer, value)
  }
  return writer.finish()
}

function writeBytes(writer: BinaryWriter, bytes: Uint8Array | null): void {
  if (bytes) writer.sint32(bytes.length).raw(bytes)
  else writer.sint32(-1)
}

const CRC_POLYNOMIAL = 0x82f63b78
const CRC_TABLE = Int32Array.from({ length: 256 }, (_, byte) => {
  let crc = byte
  for (let bit = 0; bit < 8; bit++) crc = crc & 1 ? (crc >>> 1) ^ CRC_POLYNOMIAL : crc >>> 1
  return crc
})

function crc32c(bytes: Uint8Array): number {
  let crc = -1
  for (const byte of bytes) crc = (CRC_TABLE[(crc ^ byte) & 0xff] ?? 0) ^ (crc >>> 8)
  return ~crc
}

/** Returns the partition that the server and Kafka's Java client choose for a key, by its MurmurHash2. */
export function partitionOfKey(key: Buffer, partitions: number): number {
  const seed = 0x9747b28c
  const mix = (word: number) => Math.imul(word, 0x5bd1e995)
  const tail = key.length % 4
  let hash = seed ^ key.length
  for (let at = 0; at < key.length - tail; at += 4) {
    const word = mix(key.readInt32LE(at))
    hash = mix(hash) ^ mix(word ^ (word >>> 24))
  }
  if (tail > 0) hash = mix(hash ^ key.readUIntLE(key.length - tail, tail))
  hash = mix(hash ^ (hash >>> 13))
  hash ^= hash >>> 15
  return (hash & 0x7fffffff) % partitions
}
