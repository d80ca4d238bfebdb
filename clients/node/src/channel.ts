// The gRPC channel to one node. Each call here is a single attempt.
import { promisify } from 'node:util'
import {
  create,
  type DescMessage,
  type DescMethod,
  fromBinary,
  type MessageInitShape,
  type MessageShape,
  toBinary,
} from '@bufbuild/protobuf'
import { type ChannelOptions, Client, connectivityState, type StatusObject } from '@grpc/grpc-js'
import type { Access } from './access.js'
import { errorOfCall, unreachable } from './errors.js'
import { abortable } from './waiting.js'

export type Method<I extends DescMessage, O extends DescMessage> = Pick<DescMethod, 'name' | 'parent'> & {
  input: I
  output: O
}

export type Send<I extends DescMessage> = (request: MessageInitShape<I>) => void

/** The client's side of a stream. */
export interface Session<I extends DescMessage, O extends DescMessage> {
  opened(send: Send<I>): void
  received(answer: MessageShape<O>): void
  ended(): void
}

const CONNECT_MS = 3_000
const OPTIONS: ChannelOptions = {
  'grpc.max_receive_message_length': 18 << 20,
  'grpc.enable_http_proxy': 0,
  'grpc.enable_retries': 0,
  'grpc.enable_channelz': 0,
  'grpc.service_config_disable_resolution': 1,
  'grpc.use_local_subchannel_pool': 1,
  // A node that does not answer a ping is given up: it may be cut off, and others serve meanwhile.
  'grpc.keepalive_time_ms': 3_000,
  'grpc.keepalive_timeout_ms': 3_000,
  'grpc.initial_reconnect_backoff_ms': 100,
  'grpc.max_reconnect_backoff_ms': 1_000,
  // A container that is started again may have another address.
  'grpc.dns_min_time_between_resolutions_ms': 1_000,
}

export class Channel {
  readonly server: string
  readonly #access: Access
  #client: Client | undefined

  constructor(server: string, access: Access) {
    if (!/^(\[[0-9a-fA-F:.]+\]|[^\s:/@[\]]+):[0-9]+$/.test(server)) {
      throw new TypeError(`'${server}' is not a valid server address: expected HOST:PORT`)
    }
    this.server = server
    this.#access = access
  }

  close(): void {
    this.#client?.close()
    this.#client = undefined
  }

  async call<I extends DescMessage, O extends DescMessage>(
    method: Method<I, O>,
    request: MessageInitShape<I>,
    timeoutMs: number,
    signal: AbortSignal,
  ): Promise<MessageShape<O>> {
    const deadline = Date.now() + timeoutMs
    // Encoded here, because gRPC would report a wrong argument as a failure that is worth a retry.
    const encoded = encode(method.input, request)
    const metadata = await this.#access.metadata()
    const client = await this.#connect(Math.min(timeoutMs, CONNECT_MS), signal)
    const answer = await new Promise<Buffer>((resolve, reject) => {
      const cancel = () => call.cancel()
      const call = client.makeUnaryRequest(
        path(method),
        same,
        same,
        encoded,
        metadata,
        { deadline },
        (failure, bytes) => {
          signal.removeEventListener('abort', cancel)
          if (failure) reject(errorOfCall(this.server, failure))
          else resolve(bytes ?? Buffer.alloc(0))
        },
      )
      signal.addEventListener('abort', cancel)
    })
    return fromBinary(method.output, answer)
  }

  /** Runs a stream until the node ends it. */
  async stream<I extends DescMessage, O extends DescMessage>(
    method: Method<I, O>,
    session: Session<I, O>,
    signal: AbortSignal,
  ): Promise<void> {
    const metadata = await this.#access.metadata()
    const client = await this.#connect(CONNECT_MS, signal)
    const call = client.makeBidiStreamRequest(path(method), same, same, metadata)
    const ended = new Promise<void>((resolve, reject) => {
      call.on('end', resolve)
      call.on('error', (failure: StatusObject) => reject(errorOfCall(this.server, failure)))
      call.on('data', (bytes: Buffer) => {
        try {
          session.received(fromBinary(method.output, bytes))
        } catch (error) {
          reject(error)
        }
      })
      session.opened(request => call.write(encode(method.input, request)))
    })
    try {
      await abortable(ended, signal)
    } finally {
      call.removeAllListeners('data')
      call.cancel()
      session.ended()
    }
  }

  #createClient(): Client {
    const host = this.server.replace(/:\d+$/, '').replace(/[[\]]/g, '')
    const { credentials, options } = this.#access.security(host)
    return new Client(`dns:${this.server}`, credentials, { ...OPTIONS, ...options })
  }

  /** Waits for the handshake. gRPC has no limit for it, and a frozen node accepts connections but never answers. */
  async #connect(timeoutMs: number, signal: AbortSignal): Promise<Client> {
    signal.throwIfAborted()
    this.#client ??= this.#createClient()
    const client = this.#client
    const channel = client.getChannel()
    const deadline = Date.now() + timeoutMs
    while (client === this.#client) {
      const state = channel.getConnectivityState(true)
      // After a failure, a call fails at once and gives the reason.
      if (state === connectivityState.READY || state === connectivityState.TRANSIENT_FAILURE) return client
      try {
        await abortable(promisify(channel.watchConnectivityState).call(channel, state, deadline), signal)
      } catch {
        signal.throwIfAborted()
        if (client === this.#client) this.close()
      }
    }
    throw unreachable(this.server, 'connecting timed out')
  }
}

function path(method: Method<DescMessage, DescMessage>): string {
  return `/${method.parent.typeName}/${method.name}`
}

function encode<I extends DescMessage>(schema: I, request: MessageInitShape<I>): Buffer {
  return Buffer.from(toBinary(schema, create(schema, request)))
}

function same(bytes: Buffer): Buffer {
  return bytes
}
