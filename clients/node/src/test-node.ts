// Starts a real node for a test. supervise.sh runs it, and removes it and its data when its standard input closes.
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { type AddressInfo, connect, createServer, type Socket } from 'node:net'
import { fileURLToPath } from 'node:url'
import { refuseUnknown } from './options.js'
import { abortable } from './waiting.js'

/** Without `binary` and `image`, HIGHWATER_BINARY applies, then HIGHWATER_IMAGE, then `highwater` on the PATH. */
export interface NodeOptions {
  /** The path of the server's binary. */
  binary?: string
  /** The name of an image, which Docker runs. */
  image?: string
  /** Settings of the node, by the names that `highwater config` lists. */
  settings?: Record<string, string | number | boolean>
}

export interface TestNode {
  /** The address for `new Client`. */
  readonly address: string
  readonly kafkaAddress: string
  readonly amqpUrl: string
  readonly redisUrl: string
  /** The URL of the HTTP API, the console, SQS and SNS. */
  readonly httpUrl: string
  /** What the node has printed so far. */
  readonly log: string
  /** Moves the node's clock ahead. Resolves with its new time when delays, back-offs, leases and expiry have caught up. */
  advance(ms: number): Promise<Date>
  /** Ends the node and deletes its data. The same happens when the process of the test ends. */
  stop(): Promise<void>
}

const SUPERVISOR = fileURLToPath(new URL('../supervise.sh', import.meta.url))
const LISTENERS = 5
const START_MS = 60_000
const ADVANCE_MS = 60_000

/** Starts a node with an empty data directory on free ports, and waits until it serves. */
export async function startNode(options: NodeOptions = {}): Promise<TestNode> {
  const { binary, image, settings = {}, ...unknown } = options
  refuseUnknown(unknown, 'startNode')
  const source = await sourceArguments(binary, image)
  const overrides = Object.entries(settings).flatMap(([name, value]) => ['--set', `${name}=${value}`])
  const node = new SupervisedNode([...source, ...overrides])
  try {
    await abortable(node.ready, AbortSignal.timeout(START_MS))
    return node
  } catch (cause) {
    await node.stop()
    const advice = "HIGHWATER_BINARY names the server's binary, or HIGHWATER_IMAGE its image"
    throw new Error(`the node did not start from the ${source[0]} ${source[1]}; ${advice}\n${node.log}`, { cause })
  }
}

async function sourceArguments(binary?: string, image?: string): Promise<string[]> {
  if (binary && image) throw new TypeError('give only one of binary and image')
  if (binary) return ['binary', binary]
  if (image) return ['image', image, ...(await Promise.all(Array.from({ length: LISTENERS }, reservePort)))]
  if (process.env.HIGHWATER_BINARY) return ['binary', process.env.HIGHWATER_BINARY]
  if (process.env.HIGHWATER_IMAGE) return sourceArguments(undefined, process.env.HIGHWATER_IMAGE)
  return ['binary', 'highwater']
}

/** Leaves a free port in the state TIME_WAIT, in which Docker can bind it but the kernel does not hand it out. */
async function reservePort(): Promise<string> {
  const server = createServer(accepted => accepted.end()).listen(0, '127.0.0.1')
  await once(server, 'listening')
  const { port } = server.address() as AddressInfo
  await once(connect(port, '127.0.0.1').resume(), 'close')
  await once(server.close(), 'close')
  return String(port)
}

class SupervisedNode implements TestNode {
  log = ''
  readonly ready: Promise<void>
  readonly stop: () => Promise<void>

  constructor(args: string[]) {
    // In a process group of its own, the script survives a Ctrl-C and can clean up.
    const child = spawn('sh', [SUPERVISOR, ...args], { detached: true, stdio: ['pipe', 'pipe', 'ignore'] })
    const output = child.stdout as Socket
    const closed = new Promise(resolve => child.on('close', resolve))
    // The script may have ended before it is told to.
    child.stdin.on('error', () => {})
    output.setEncoding('utf8').on('data', text => {
      this.log += text
    })
    this.ready = new Promise<void>((resolve, reject) => {
      child.on('error', reject)
      output.on('end', () => reject(new Error('it ended before it was ready')))
      output.on('data', () => {
        if (/^\s*ready\b/m.test(this.log)) resolve()
      })
    }).then(() => {
      // A test that forgets to stop its node still ends.
      child.unref()
      output.unref()
    })
    this.stop = async () => {
      child.ref()
      if (!output.destroyed) output.ref()
      child.stdin.end('\n')
      await closed
    }
  }

  get address(): string {
    return this.#listener('gRPC')
  }

  get kafkaAddress(): string {
    return this.#listener('Kafka')
  }

  get amqpUrl(): string {
    return `amqp://${this.#listener('AMQP')}`
  }

  get redisUrl(): string {
    return `redis://${this.#listener('Redis')}`
  }

  get httpUrl(): string {
    return `http://${this.#listener('HTTP')}`
  }

  async advance(ms: number): Promise<Date> {
    const response = await fetch(`${this.httpUrl}/v1/clock/advance`, {
      method: 'POST',
      headers: { 'content-type': 'application/json' },
      body: JSON.stringify({ by: `${Math.round(ms)}ms` }),
      signal: AbortSignal.timeout(ADVANCE_MS),
    })
    const answer = await response.text()
    if (!response.ok) throw new Error(`advancing the node's clock failed: ${answer}`)
    return new Date(JSON.parse(answer).now_ms)
  }

  #listener(name: string): string {
    const address = new RegExp(`^ +${name} +(\\S+:\\d+)`, 'm').exec(this.log)?.[1]
    if (!address) throw new Error(`the node's settings disable its ${name} listener`)
    return address.replace('0.0.0.0', '127.0.0.1')
  }
}
