// What the tests share: a real node for each file, a relay that breaks connections, and programs.
import assert from 'node:assert/strict'
import { execFile, spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdtemp, rm } from 'node:fs/promises'
import { connect, createServer } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test as nodeTest } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import { fileURLToPath } from 'node:url'
import { promisify } from 'node:util'
import { Client } from 'highwater'
import { startNode } from 'highwater/testing'

const WAIT_MS = 60_000

export const root = fileURLToPath(new URL('../../..', import.meta.url))
export const execute = promisify(execFile)

process.env.HIGHWATER_BINARY ||= join(root, 'target/debug/highwater')
// With this variable, a nested `node --test` would run nothing.
export const environment = { ...process.env, NODE_TEST_CONTEXT: undefined }
export const node = await startNode()

/** @param {import('node:test').TestFn} body */
export function test(name, body) {
  nodeTest(name, { timeout: 3 * WAIT_MS }, body)
}

let topics = 0

/** Returns a client, its warnings, and a new topic. */
export async function setUp(t, { address = node.address, partitions = 1, settings = {} } = {}) {
  const warnings = []
  const client = clientOf(t, address, { logger: { warn: message => warnings.push(message) } })
  topics++
  const topic = `topic${topics}`
  await client.createTopic(topic, { partitions, settings })
  return { client, topic, warnings }
}

/** @param {import('highwater').ClientOptions} options */
export function clientOf(t, address, options = {}) {
  const client = new Client(address, { logger: { warn() {} }, ...options })
  t.after(() => client.close())
  return client
}

/** Runs a command of the binary, and returns the objects that it prints. */
export async function command(line, variables = {}) {
  const env = { ...process.env, HIGHWATER_SERVER: node.address, ...variables }
  const { stdout } = await execute(process.env.HIGHWATER_BINARY, [...line.split(' '), '-o', 'json'], { env })
  const rows = stdout.split('\n').filter(row => row.startsWith('{'))
  return rows.map(row => JSON.parse(row))
}

export async function until(holds, explain = () => '') {
  const deadline = performance.now() + WAIT_MS
  while (!(await holds())) {
    assert.ok(performance.now() < deadline, `timed out: ${holds}\n${explain()}`)
    await sleep(20)
  }
}

/** Appends the values of records to a list until they end. */
export async function texts(records, found = []) {
  for await (const record of records) found.push(record.text())
  return found
}

export function numbers(count) {
  return Array.from({ length: count }, (_, index) => String(index))
}

export async function temporaryFolder(t) {
  const folder = await mkdtemp(join(tmpdir(), 'highwater-node-'))
  t.after(() => rm(folder, { recursive: true }))
  return folder
}

/** Forwards connections to a listener of the node. It can drop the answers, refuse connections, or freeze them. */
export async function startRelay(t, target = node.address, host = '127.0.0.1') {
  const sockets = []
  const relay = {
    address: '',
    mode: 'forward',
    /** Breaks the current connections. */
    cut(mode = 'forward') {
      relay.mode = mode
      for (const socket of sockets.splice(0)) socket.destroy()
    },
  }
  const server = createServer({ pauseOnConnect: true, noDelay: true }, near => {
    sockets.push(near.unref())
    if (relay.mode === 'refuse') return near.destroy()
    if (relay.mode === 'freeze') return
    const far = connect(Number(target.split(':').at(-1)), '127.0.0.1')
      .setNoDelay()
      .unref()
    near.on('error', () => {}).on('close', () => far.destroy())
    far.on('error', () => {}).on('close', () => near.end())
    near.pipe(far)
    far.on('data', data => {
      if (relay.mode !== 'drop answers') near.write(data)
    })
  })
  await once(server.listen(0, host), 'listening')
  // Clients close after this, and may still need the relay.
  t.after(() => server.unref())
  relay.address = `${host}:${/** @type {import('node:net').AddressInfo} */ (server.address()).port}`
  return relay
}

/** Runs Node.js with the addresses of the node in its environment. */
export function startProgram(t, args, variables = {}) {
  const env = { ...environment, HIGHWATER_SERVER: node.address, HIGHWATER_URL: node.httpUrl, AMQP_URL: node.amqpUrl }
  const child = spawn(process.execPath, args, { env: { ...env, ...variables } })
  const closed = once(child, 'close')
  t.after(() => child.kill('SIGKILL'))
  const program = {
    child,
    stdout: '',
    stderr: '',
    output: () => program.stdout + program.stderr,
    prints: text => until(() => program.output().includes(text), program.output),
    async exits(status = 0) {
      await until(() => child.exitCode !== null || child.signalCode, program.output)
      await closed
      assert.equal(child.exitCode, status, program.output())
      return program.stdout
    },
  }
  for (const stream of ['stdout', 'stderr']) {
    child[stream].on('data', data => {
      program[stream] += data
    })
  }
  return program
}
