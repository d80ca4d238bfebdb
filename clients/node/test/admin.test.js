// The administrative calls.
import assert from 'node:assert/strict'
import { clientOf, setUp, startRelay, test, until } from './support.js'

test('a call takes the fields of its request', async t => {
  const { client, topic } = await setUp(t)
  await client.admin.alterTopic({ name: topic, partitions: 7, set: { 'retention.ms': '60000' } })
  assert.equal((await client.admin.describeTopic({ name: topic })).topic.partitions.length, 7)
  const backoff = /** @type {const} */ ({ kind: { case: 'fixed', value: { pauseMs: 5n } } })
  const { settings } = await client.admin.setQueue({ topic, group: 'mail', settings: { backoff } })
  // An answer can be part of the next request.
  await client.admin.setQueue({ topic, group: 'other', settings })
  const described = await client.admin.describeQueue({ topic, group: 'other' })
  assert.deepEqual(described.settings.backoff, settings.backoff)
  assert.equal(settings.backoff.kind.case, 'fixed')
  assert.ok((await client.admin.listTopics()).topics.some(it => it.name === topic))
})

test('mistakes are refused', async t => {
  const { client, topic } = await setUp(t)
  const queue = { topic, group: 'mail' }
  // @ts-expect-error
  await assert.rejects(client.admin.purgeQueue({ ...queue, dryRun: true }), /no field 'dryRun'.*validateOnly/)
  // @ts-expect-error
  await assert.rejects(client.admin.setQueue({ ...queue, settings: { maxAttempts: 1 } }), /no field 'maxAttempts'/)
  // @ts-expect-error
  await assert.rejects(client.admin.setQueue({ ...queue, settings: { backoff: { kind: { fixed: {} } } } }), /cases/)
  // @ts-expect-error
  await assert.rejects(client.admin.alterTopic({ name: topic, unset: 'retention.ms' }), /must be an array/)
  // @ts-expect-error
  await assert.rejects(client.admin.deleteTopic(topic), /must be an object/)
  await assert.rejects(client.admin.deleteTopic({ name: 'missing' }), { code: 'UNKNOWN_TOPIC' })
})

test('a value of another type is not converted', async t => {
  const { client, topic } = await setUp(t)
  const position = { at: { case: 'offset', value: '' } }
  const requests = [
    ['createTopic', { name: 'new', validateOnly: 'false' }],
    ['setPassword', { name: 'bob', password: { value: 'secret' } }],
    ['alterTopic', { name: topic, set: new Map([['retention.ms', '1d']]) }],
    ['alterTopic', { name: topic, set: { 'retention.ms': null } }],
    ['lookupOffsets', { topic, positions: [{ position }] }],
    ['dropDead', { topic, group: 'mail', filter: new Map([['partition', 1]]) }],
    ['dropDead', { topic, group: 'mail', filter: { partition: '' } }],
    ['dropDead', { topic, group: 'mail', filter: { cause: 'EXPIRED' } }],
  ]
  for (const [name, request] of requests) await assert.rejects(client.admin[`${name}`](request), /TypeError.* must be/)
})

test('a change whose answer is lost is not repeated', async t => {
  const { client, topic } = await setUp(t)
  const relay = await startRelay(t)
  const { admin } = clientOf(t, relay.address)
  await admin.listTopics()
  relay.mode = 'drop answers'
  const refused = assert.rejects(admin.deleteTopic({ name: topic }), { code: 'UNREACHABLE', mayBeDone: true })
  await until(async () => (await client.admin.listTopics()).topics.every(it => it.name !== topic))
  relay.cut()
  await refused
})
