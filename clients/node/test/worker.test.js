// Workers and jobs. tests/client_scenarios adds killed and frozen nodes, long handlers and SIGTERM.
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { setTimeout as sleep } from 'node:timers/promises'
import { clientOf, command, node, numbers, setUp, startProgram, startRelay, test, until } from './support.js'

test('a failed job is retried, and another client gets its result', async t => {
  const { client, topic, warnings } = await setUp(t)
  await client.configureQueue(topic, 'g', { backoffMs: 1 })
  client.worker(topic, 'g').run(message => {
    if (message.attempt < 3) throw new Error('not yet')
    return { attempt: message.attempt }
  })
  const job = await client.submit(topic, 'g', 'x')
  const result = await clientOf(t, node.address)
    .job(JSON.parse(JSON.stringify(job.id)))
    .result()
  assert.deepEqual(result.json(), { attempt: 3 })
  assert.match(warnings.join(), /attempt 2 at .* failed: Error: not yet/)
})

test('a job of a deleted topic does not get the result of another', async t => {
  const { client, topic } = await setUp(t)
  const old = await client.submit(topic, 'g', 'old')
  await command(`topic delete ${topic} --yes`)
  await client.createTopic(topic, { partitions: 1 })
  client.worker(topic, 'g').run(message => message.text())
  assert.equal((await client.request(topic, 'g', 'new')).text(), 'new')
  await assert.rejects(client.job(JSON.parse(JSON.stringify(old.id))).result(), { code: 'UNKNOWN_TOPIC' })
  const { topicId, ...place } = old.id
  // @ts-expect-error: this is the name that the Python client gives the field
  assert.throws(() => client.job({ ...place, topic_id: topicId }), /topic_id/)
  assert.throws(() => client.job({ ...old.id, partition: null }), /partition/)
})

test('the sender learns why its job is a dead letter', async t => {
  const { client, topic } = await setUp(t)
  await client.configureQueue(topic, 'g', { maxAttempts: 1 })
  client.worker(topic, 'g').run(message => {
    if (message.json() === 1) message.reject('no address')
    if (message.json() === 2) throw new Error('no stock')
    if (message.json() === 4) throw Object.assign(new Error(), { toString: assert.fail })
  })
  for (const [value, message] of Object.entries({ 1: /no address/, 2: /no stock/, '{': /cannot be decoded/ })) {
    await assert.rejects(client.request(topic, 'g', value), { code: 'JOB_FAILED', message })
  }
  const absent = await client.request(topic, 'g', 3)
  assert.equal(absent.value, null)
  assert.throws(() => absent.json(), /left no result, or the result has expired/)
  await assert.rejects(client.request(topic, 'g', null), /has no value/)
  await assert.rejects(client.request(topic, 'g', 4), { mayBeDone: true, message: /cannot be converted to text/ })
})

test('a request expires with its timeout, but a job stays', async t => {
  const { client, topic } = await setUp(t)
  const job = await client.submit(topic, 'g', 'job')
  await assert.rejects(client.request(topic, 'g', 'request', { timeoutMs: 50 }), { code: 'TIMEOUT' })
  await assert.rejects(job.result({ timeoutMs: 50 }), { code: 'TIMEOUT' })
  client.worker(topic, 'g').run(message => message.text())
  assert.equal((await job.result()).text(), 'job')
  await assert.rejects(client.job({ ...job.id, offset: 1 }).result(), { code: 'JOB_EXPIRED' })
})

test('a worker gets neither delayed jobs nor those of other groups', async t => {
  const { client, topic } = await setUp(t)
  await client.submit(topic, 'other', 'foreign')
  await client.submit(topic, 'g', 'delayed', { delayMs: 3_600_000 })
  const job = await client.submit(topic, 'g', 'due', { priority: 9 })
  const seen = []
  client.worker(topic, 'g').run(message => void seen.push(`${message.text()} ${message.header('priority')}`))
  await job.result()
  await client.request(topic, 'g', 'last', { priority: 0 })
  assert.deepEqual(seen, ['due 9', 'last 0'])
})

test('concurrency is reached and not exceeded, and large results fit the stream', async t => {
  const { client, topic } = await setUp(t, { partitions: 2 })
  const jobs = await Promise.all(numbers(24).map(value => client.submit(topic, 'g', value)))
  let running = 0
  let most = 0
  client.worker(topic, 'g', { concurrency: 8 }).run(async message => {
    running++
    most = Math.max(most, running)
    await until(() => most >= 8)
    running--
    return message.text().padEnd(60_000)
  })
  const results = await Promise.all(jobs.map(async job => (await job.result()).text().trim()))
  assert.deepEqual(results, numbers(24))
  assert.equal(most, 8)
})

test('a handler that outlasts the drain is aborted, and its attempt does not count', async t => {
  const { client, topic } = await setUp(t)
  const job = await client.submit(topic, 'g', 'x')
  const worker = client.worker(topic, 'g', { drainMs: 10 })
  const signals = []
  await worker.run(message => {
    signals.push(message.signal)
    worker.stop()
    return new Promise(() => {})
  })
  assert.equal(signals[0].reason.code, 'CLOSED')
  client.worker(topic, 'g').run(message => message.attempt)
  assert.equal((await job.result()).json(), 1)
})

test('a worker that is cut off reports the lost lease, and continues later', async t => {
  const relay = await startRelay(t)
  const { client, topic, warnings } = await setUp(t, { address: relay.address })
  await client.configureQueue(topic, 'g', { leaseMs: 1_000, backoffMs: 1, maxAttempts: 100 })
  const job = await client.submit(topic, 'g', 'x')
  let code
  client.worker(topic, 'g').run(async message => {
    if (code) return code
    relay.cut('refuse')
    await once(message.signal, 'abort')
    code = message.signal.reason.code
    relay.mode = 'forward'
    return 'too late'
  })
  assert.equal((await job.result()).text(), 'LEASE_LOST')
  assert.match(warnings.join(), /lease of .* is lost/)
})

test('a process whose node is gone says so, waits, and still stops at SIGTERM', async t => {
  const { client, topic } = await setUp(t)
  const relay = await startRelay(t)
  const program = startProgram(t, ['test/scenario-driver.mjs', 'work', topic, 'g', '.'], {
    HIGHWATER_SERVER: relay.address,
  })
  await client.request(topic, 'g', 'before')
  relay.cut('refuse')
  await program.prints('trying again')
  relay.mode = 'forward'
  assert.equal((await client.request(topic, 'g', 'after')).text(), 'AFTER')
  relay.cut('refuse')
  program.child.kill('SIGTERM')
  await program.exits()
})

test('a worker that the cluster refuses throws, and leaves no signal handler', async t => {
  const listeners = process.listenerCount('SIGTERM')
  const worker = clientOf(t, node.address).worker('missing', 'g')
  await assert.rejects(worker.run(String), { code: 'UNKNOWN_TOPIC' })
  assert.equal(process.listenerCount('SIGTERM'), listeners)
})

test('drainMs also limits the wait for a node that does not answer', async t => {
  const relay = await startRelay(t)
  const { client, topic, warnings } = await setUp(t, { address: relay.address })
  await client.submit(topic, 'g', 'x')
  const worker = client.worker(topic, 'g', { drainMs: 10 })
  const running = worker.run(() => {
    relay.mode = 'drop answers'
    worker.stop()
  })
  await until(() => relay.mode === 'drop answers')
  // Both timers are in this process, so their order does not depend on the machine's speed.
  assert.equal(await Promise.race([running, sleep(9_000, 'still running', { ref: false })]), undefined)
  assert.match(warnings.join(), /no node confirmed/)
})

test('a number in quotes is shown in quotes', async t => {
  const options = JSON.parse('{"delayMs": "1200"}')
  await assert.rejects(clientOf(t, node.address).submit('t', 'g', 'x', options), /must be a number, not '1200'/)
})
