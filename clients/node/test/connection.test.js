// Addresses, logins and TLS.
import assert from 'node:assert/strict'
import { writeFile } from 'node:fs/promises'
import { Client } from 'highwater'
import { startNode } from 'highwater/testing'
import { clientOf, command, node, setUp, startProgram, startRelay, temporaryFolder, test } from './support.js'

test('a program passes over a frozen node, and ends although that node never answers', async t => {
  const { topic } = await setUp(t)
  const relay = await startRelay(t)
  relay.mode = 'freeze'
  const variables = { HIGHWATER_SERVER: `${relay.address},${node.address}` }
  const program = startProgram(t, ['test/scenario-driver.mjs', 'publish', topic], variables)
  program.child.stdin.end('x\n')
  assert.equal(await program.exits(), 'published x\n')
})

test('the port of another protocol gives an error with advice', async t => {
  const client = clientOf(t, node.kafkaAddress, { timeoutMs: 300 })
  await assert.rejects(client.publish('t', 'x'), { code: 'UNREACHABLE', mayBeDone: false, message: /gRPC port/ })
})

test('a user logs in with a password, a token, or a token file that changes', async t => {
  const { address, stop } = await startNode()
  t.after(stop)
  const [{ password }] = await command('user create admin', { HIGHWATER_SERVER: address })
  const admin = { HIGHWATER_SERVER: address, HIGHWATER_USER: 'admin', HIGHWATER_PASSWORD: password }
  await assert.rejects(clientOf(t, address).createTopic('orders'), { code: 'UNAUTHENTICATED' })
  assert.ok(await clientOf(t, address, { user: 'admin', password }).createTopic('orders'))

  await command('user create shop', admin)
  await command('acl allow shop write topic:orders', admin)
  const [{ secret }] = await command('token create ci shop', admin)
  const shop = clientOf(t, address, { token: secret })
  assert.equal(await shop.createTopic('orders'), false)
  const code = 'PERMISSION_DENIED'
  await assert.rejects(shop.request('orders', 'billing', 'x', { key: 'k' }), { code, mayBeDone: false })
  const job = await shop.submit('orders', 'billing', 'x', { key: 'k' })
  assert.equal(job.id.offset, 0, 'the refused request was stored')
  await assert.rejects(job.result(), { code, mayBeDone: true, job: job.id, message: /offset 0 may be done/ })

  await command('acl allow shop read group:billing', admin)
  // The group comes only with its first worker.
  await assert.rejects(job.result({ timeoutMs: 300 }), { code: 'TIMEOUT', job: job.id })
  const worker = clientOf(t, address, { user: 'admin', password }).worker('orders', 'billing')
  worker.run(() => 'paid')
  assert.equal((await shop.request('orders', 'billing', 'x')).text(), 'paid')
  await worker.stop()
  await assert.rejects(shop.createTopic('other'), { code: 'PERMISSION_DENIED' })

  const tokenFile = `${await temporaryFolder(t)}/token`
  await writeFile(tokenFile, 'outdated')
  const rotating = clientOf(t, address, { tokenFile })
  await writeFile(tokenFile, `\ufeff${secret}\r\n`, 'utf16le')
  assert.equal((await rotating.publish('orders', 'y')).topic, 'orders')
})

test('both sides show a certificate', async t => {
  const folder = await temporaryFolder(t)
  await command(`cert create localhost --dir ${folder}`)
  const ca = `${folder}/authority.crt`
  const settings = {
    'tls.certificate': `${folder}/localhost.crt`,
    'tls.key': `${folder}/localhost.key`,
    'tls.authority': ca,
    'tls.client_authority': `${folder}/client-authority.crt`,
  }
  const { address, stop } = await startNode({ settings })
  t.after(stop)
  const identity = { certificate: `${folder}/client.crt`, certificateKey: `${folder}/client.key` }
  assert.ok(await clientOf(t, address, { ca, ...identity }).createTopic('orders'))
  const distrustful = clientOf(t, [address, address], { ca: 'system', ...identity })
  await assert.rejects(distrustful.createTopic('orders'), { code: 'BAD_CERTIFICATE' })

  const relay = await startRelay(t, address, '127.0.0.2')
  const misdirected = clientOf(t, relay.address, { ca, ...identity })
  await assert.rejects(misdirected.createTopic('orders'), { code: 'BAD_CERTIFICATE', message: /does not match/ })
})

test('incomplete settings are refused at once', () => {
  assert.throws(() => new Client(node.httpUrl), /expected HOST:PORT/)
  assert.throws(() => new Client([]), /is empty/)
  assert.throws(() => new Client(node.address, { user: 'a' }), /needs a password/)
  assert.throws(() => new Client(node.address, { password: 'a' }), /needs a user/)
  assert.throws(() => new Client(node.address, { user: 'a', token: 'b' }), /only one of/)
  assert.throws(() => new Client(node.address, { certificate: 'a' }), /together/)
})
