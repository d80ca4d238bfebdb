// The module 'highwater/testing'.
import assert from 'node:assert/strict'
import { existsSync } from 'node:fs'
import { runHandler, startNode, testMessage } from 'highwater/testing'
import { clientOf, startProgram, test, until } from './support.js'

function dataFolder(log) {
  return /^ +data +(\S+)/m.exec(log)[1]
}

test('a handler gets the message that the test builds', async () => {
  const echo = message => [message.json(), String(message.key), message.header('h'), message.attempt]
  const outcome = await runHandler(echo, { id: 7 }, { key: 'k', headers: { h: 1 }, attempt: 2 })
  assert.deepEqual(outcome.result.json(), [{ id: 7 }, 'k', '1', 2])
})

test('the outcome is the one that a worker would report', async () => {
  const kindOf = async handler => (await runHandler(handler, 'not JSON')).kind
  assert.equal(await kindOf(() => {}), 'ack')
  assert.equal(await kindOf(message => message.release()), 'release')
  assert.equal(await kindOf(() => Promise.reject(Object.create(null))), 'fail')
  assert.equal(await kindOf(message => message.json()), 'reject')
  assert.equal(await kindOf(() => testMessage('another value').json()), 'fail')
  assert.equal(await kindOf(() => 'x'.repeat(70_000)), 'reject')
})

test('stopping a node deletes its data', async () => {
  const node = await startNode()
  assert.ok(existsSync(dataFolder(node.log)))
  await node.stop()
  assert.ok(!existsSync(dataFolder(node.log)))
  await node.stop()
})

test('a program that forgets its node ends, and leaves nothing behind', async t => {
  const script = "import { startNode } from 'highwater/testing'; console.log((await startNode()).log)"
  const log = await startProgram(t, ['--input-type=module', '--eval', script]).exits()
  await until(() => !existsSync(dataFolder(log)))
})

test('a node that cannot start says why', async () => {
  await assert.rejects(startNode({ binary: './missing' }), /HIGHWATER_BINARY/)
  await assert.rejects(startNode({ settings: { 'no.such': 1 } }), /no\.such/)
})

test('a node starts from an image', async t => {
  const image = process.env.HIGHWATER_IMAGE
  if (!image) return t.skip('SKIPPED: a node from an image: HIGHWATER_IMAGE is not set')
  const node = await startNode({ image })
  t.after(() => node.stop())
  assert.ok(await clientOf(t, node.address).createTopic('orders'))
})

test('an advance returns the time of the node, or its refusal', async t => {
  const node = await startNode()
  t.after(() => node.stop())
  const dayMs = 86_400_000
  const now = await node.advance(30 * dayMs)
  assert.equal(Math.round((now.getTime() - Date.now()) / dayMs), 30)
  await assert.rejects(node.advance(36_500 * dayMs), /at most 100 years/)
})
