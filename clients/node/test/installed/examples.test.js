// The examples and the pages of the manual, with the package that `npm pack` made. The script `check` runs this.
import assert from 'node:assert/strict'
import { readFile, writeFile } from 'node:fs/promises'
import { clientOf, node, root, startProgram, startRelay, test } from '../support.js'

const examples = `${root}examples/node`

async function blocks(page, language) {
  const text = await readFile(`${root}docs/start/${page}`, 'utf8')
  const found = [...text.matchAll(/^```(\w+)\n(.*?)^```$/gms)].filter(block => block[1] === language)
  assert.ok(found.length > 0, `${page} has no ${language} block`)
  return found.map(block => block[2])
}

test('the programs of the guide print what it shows', async t => {
  const running = []
  for (const block of await blocks('node.md', 'console')) {
    const [, file, expected] = /^\$ node (\S+)\n(.*)/s.exec(block)
    const program = startProgram(t, [`${examples}/${file}`])
    await program.prints(expected)
    if (/worker|group/.test(file)) running.push(program)
    else assert.equal(await program.exits(), expected)
  }
  for (const program of running) {
    program.child.kill('SIGTERM')
    await program.exits()
  }
})

test('the tests on the page about testing pass', async t => {
  const file = `${examples}/page.test.js`
  await writeFile(file, (await blocks('testing.md', 'js')).join('\n'))
  assert.match(await startProgram(t, ['--test', file]).exits(), /pass [1-9]/)
})

test('the amqplib worker reports a lost connection, and continues', async t => {
  const relay = await startRelay(t, node.amqpUrl)
  const worker = startProgram(t, [`${examples}/amqplib-worker.js`], { AMQP_URL: `amqp://${relay.address}` })
  const publish = () => startProgram(t, [`${examples}/amqplib-publish.js`]).exits()
  await publish()
  await worker.prints('deleted product-18')
  relay.cut('refuse')
  await worker.prints('trying again')
  worker.stdout = ''
  relay.mode = 'forward'
  await publish()
  await worker.prints('deleted product-18')
  worker.child.kill('SIGTERM')
  await worker.exits()
})

test('the HTTP worker keeps a message for longer than its lease', async t => {
  const source = await readFile(`${examples}/worker.js`, 'utf8')
  const slow = source.replace("console.log('deleted', key)", 'await setTimeout(7_500)')
  assert.notEqual(slow, source)
  await writeFile(`${examples}/slow-worker.js`, slow)
  const client = clientOf(t, node.address)
  await client.createTopic('stale-keys')
  await client.configureQueue('stale-keys', 'cache', { leaseMs: 6_000, maxAttempts: 1 })
  startProgram(t, [`${examples}/slow-worker.js`])
  await assert.doesNotReject(client.request('stale-keys', 'cache', 'product-17', { timeoutMs: 60_000 }))
})
