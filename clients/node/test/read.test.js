// Replays and consumer groups.
import assert from 'node:assert/strict'
import { command, numbers, setUp, startRelay, test, texts, until } from './support.js'

test('a replay does not continue in a topic that was created again', async t => {
  const { client, topic } = await setUp(t)
  // These are more than the replay fetches ahead.
  for (const _ of numbers(4)) await client.publish(topic, 'x'.repeat(600_000))
  const records = client.replay(topic, { follow: true })
  await records.next()
  await command(`topic delete ${topic} --yes`)
  await client.createTopic(topic, { partitions: 1 })
  for (const value of numbers(8)) await client.publish(topic, value)
  const readOn = async () => {
    for await (const record of records) assert.equal(record.text().length, 600_000)
  }
  await assert.rejects(readOn(), { code: 'UNKNOWN_TOPIC' })
})

test('a replay begins at an offset, a position or a time', async t => {
  const { client, topic } = await setUp(t, { partitions: 3 })
  await client.publish(topic, 'a', { partition: 1 })
  const position = await client.publish(topic, 'b', { partition: 1 })
  const time = new Date(Date.now() + 1)
  await until(() => new Date() >= time)
  await client.publish(topic, 'c', { partition: 1 })
  await client.publish(topic, 'd', { partition: 2 })

  const read = async options => (await texts(client.replay(topic, options))).sort().join('')
  assert.equal(await read({}), 'abcd')
  assert.equal(await read({ from: position }), 'bc')
  assert.equal(await read({ from: 2, partition: 1 }), 'c')
  assert.equal(await read({ from: 3, partition: 1 }), '')
  assert.equal(await read({ from: time }), 'cd')
  await assert.rejects(read({ from: 1 }), /has 3 partitions/)
  await assert.rejects(read({ from: 9, partition: 1 }), { code: 'OFFSET_OUT_OF_RANGE' })
  await assert.rejects(read({ from: position, partition: 2 }), /another topic or partition/)
  await assert.rejects(read({ from: '-1h' }), /from must be/)
})

const readers = {
  'a replay': (client, topic, signal) => client.replay(topic, { from: 'end', follow: true, signal }),
  'a group': (client, topic, signal) => client.consume(topic, topic, { from: 'end', signal }),
}
for (const [name, read] of Object.entries(readers)) {
  test(`${name} from the end gets only new records, until its signal`, async t => {
    const { client, topic } = await setUp(t, { partitions: 2 })
    await client.publish(topic, 'old')
    const stop = new AbortController()
    const found = []
    const reading = texts(read(client, topic, stop.signal), found)
    await until(async () => {
      await client.publish(topic, 'new')
      return found.length > 0
    })
    stop.abort()
    assert.ok(!(await reading).includes('old'))
  })
}

test('a group continues after the last record that its loop finished', async t => {
  const { client, topic } = await setUp(t)
  for (const value of 'abc') await client.publish(topic, value)
  for await (const record of client.consume(topic, topic)) {
    if (record.text() === 'b') break
  }
  for (const expected of 'bc') {
    const stop = new AbortController()
    for await (const record of client.consume(topic, topic, { signal: stop.signal })) {
      assert.equal(record.text(), expected)
      stop.abort()
    }
  }
  await assert.rejects(texts(client.consume('missing', topic)), { code: 'UNKNOWN_TOPIC' })
})

test('a second member takes over a partition without repeating a record', async t => {
  const { client, topic } = await setUp(t, { partitions: 2 })
  const members = [[], []]
  const loops = []
  let count = 0
  for (const found of members) {
    loops.push(texts(client.consume(topic, topic), found))
    await until(async () => {
      await client.publish(topic, String(count++))
      return found.length > 0
    })
  }
  await until(() => members.flat().length >= count)
  await client.close()
  await Promise.all(loops)
  assert.deepEqual(members.flat().sort(), numbers(count).sort())
})

test('a member reads a backlog larger than its buffer in order, through a broken connection', async t => {
  const relay = await startRelay(t)
  const { client, topic } = await setUp(t, { address: relay.address })
  const filler = Buffer.alloc(500_000)
  await Promise.all(numbers(24).map(() => client.publish(topic, filler)))
  const offsets = []
  for await (const record of client.consume(topic, topic)) {
    offsets.push(String(record.offset))
    if (record.offset === 0) relay.cut()
    // While this reads the same amount, the member's buffer fills.
    if (record.offset === 1) await texts(client.replay(topic))
    if (record.offset === 23) await client.publish(topic, 'after the pause')
    if (record.offset === 24) break
  }
  assert.deepEqual(offsets, numbers(25))
})

test('a member follows a forced seek of its group', async t => {
  const { client, topic } = await setUp(t)
  await client.publish(topic, 'a')
  const found = []
  const reading = texts(client.consume(topic, topic), found)
  await until(() => found.length === 1)
  await command(`group seek ${topic} --topic ${topic} --to start --force`)
  await until(() => found.length === 2)
  await client.close()
  assert.deepEqual(await reading, ['a', 'a'])
})
