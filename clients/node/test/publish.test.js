// Publishing, and what a failure in the middle of it stores.
import assert from 'node:assert/strict'
import { clientOf, command, node, numbers, setUp, startRelay, test, texts, until } from './support.js'

test('values, keys and headers come back as they were published', async t => {
  const { client, topic } = await setUp(t)
  assert.equal(await client.createTopic(topic), false)
  const position = await client.publish(topic, { name: 'Zoë' }, { key: 'k', headers: { n: 7, none: null } })
  await client.publish(topic, Uint8Array.of(0, 255), { headers: new Map([['a', 'b']]) })
  await client.publish(topic, null, { key: '' })

  const records = []
  for await (const record of client.replay(topic)) records.push(record)
  const [json, bytes, tombstone] = records
  assert.deepEqual(json.position, position)
  assert.deepEqual(json.json(), { name: 'Zoë' })
  assert.deepEqual(json.headers.map(String), ['n,7', 'none,', 'content-type,application/json'])
  assert.deepEqual([bytes.key, bytes.value, bytes.header('a')], [null, Buffer.of(0, 255), 'b'])
  assert.deepEqual([tombstone.key, tombstone.value], [Buffer.alloc(0), null])
})

test('a key gets the partition that the server chooses for it', async t => {
  const { client, topic } = await setUp(t, { partitions: 7 })
  for (const key of ['a', 'ab', 'abc', 'abcd', 'ÿÿÿ', '日本語の鍵', 'customer-123456']) {
    const url = `${node.httpUrl}/v1/topics/${topic}/messages?key=${key}`
    const response = await fetch(url, { method: 'POST', body: '1', headers: { 'content-type': 'application/json' } })
    const position = await client.publish(topic, 'x', { key })
    assert.equal(position.partition, JSON.parse(await response.text()).partition, key)
  }
})

test('concurrent records keep their order, and close waits for them', async t => {
  const { client, topic } = await setUp(t)
  const values = numbers(6_000)
  const publishing = Promise.all(values.map(value => client.publish(topic, value)))
  await client.close()
  assert.deepEqual(await texts(clientOf(t, node.address).replay(topic)), values)
  assert.equal((await publishing).at(-1).offset, 5_999)
  await assert.rejects(client.publish(topic, 'late'), { code: 'CLOSED' })
})

test('a record whose answer is lost is stored once', async t => {
  const { client, topic } = await setUp(t)
  const relay = await startRelay(t)
  const sender = clientOf(t, relay.address)
  await sender.publish(topic, 'first')
  relay.mode = 'drop answers'
  const publishing = sender.publish(topic, 'second')
  await until(async () => (await texts(client.replay(topic))).includes('second'))
  relay.cut()
  assert.equal((await publishing).offset, 1)
  await sender.publish(topic, 'third')
  assert.deepEqual(await texts(client.replay(topic)), ['first', 'second', 'third'])
})

test('the record after one with an unknown outcome is not taken for its repetition', async t => {
  const { client, topic } = await setUp(t)
  const relay = await startRelay(t)
  const sender = clientOf(t, relay.address, { timeoutMs: 2_000 })
  const insist = value => until(() => sender.publish(topic, value).catch(() => false))
  await insist('first')
  relay.mode = 'drop answers'
  await assert.rejects(sender.publish(topic, 'unknown'), { code: 'UNREACHABLE', mayBeDone: true })
  relay.cut()
  await insist('last')
  assert.equal((await texts(client.replay(topic))).at(-1), 'last')
})

test('a record that is too large fails alone', async t => {
  const { client, topic } = await setUp(t, { settings: { 'max.message.bytes': '1024' } })
  await Promise.all([
    client.publish(topic, 'before'),
    assert.rejects(client.publish(topic, 'x'.repeat(2_000)), { code: 'BATCH_TOO_LARGE', mayBeDone: false }),
    client.publish(topic, 'after'),
  ])
  assert.deepEqual(await texts(client.replay(topic)), ['before', 'after'])
})

test('publishing continues in a topic that was deleted and created again', async t => {
  const { client, topic } = await setUp(t)
  await client.publish(topic, 'old')
  await command(`topic delete ${topic} --yes`)
  await client.createTopic(topic, { partitions: 1 })
  await client.publish(topic, 'new')
  assert.deepEqual(await texts(client.replay(topic)), ['new'])
})

test('the memory for waiting records is limited', async t => {
  const client = clientOf(t, node.address)
  const value = Buffer.alloc(16 << 20)
  const codes = await Promise.all(numbers(4).map(() => client.publish('missing', value).catch(error => error.code)))
  assert.deepEqual(codes, ['UNKNOWN_TOPIC', 'UNKNOWN_TOPIC', 'UNKNOWN_TOPIC', 'BUFFER_FULL'])
})

test('wrong arguments are refused', async t => {
  const { client, topic } = await setUp(t)
  await assert.rejects(client.publish(topic, 'x', { partition: 1 }), { code: 'UNKNOWN_PARTITION' })
  await assert.rejects(client.publish(topic, undefined), /not undefined/)
  await assert.rejects(client.publish(topic, Promise.resolve(1)), /not Promise/)
  await assert.rejects(client.publish(topic, 'x', { delayMs: 0.5 }), /delayMs must be an integer/)
  // @ts-expect-error The option is misspelt.
  await assert.rejects(client.publish(topic, 'x', { delay: 5 }), /no option 'delay'/)
  assert.deepEqual(await texts(client.replay(topic)), [])
})
