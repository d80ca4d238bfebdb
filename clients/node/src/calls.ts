// The administrative calls, which follow from the definitions of the API.
import type { DescMessage, MessageInitShape, MessageShape } from '@bufbuild/protobuf'
import type { Method } from './channel.js'
import type { Connection } from './connection.js'
import { checkMessage } from './fields.js'
import { CALLS } from './generated/calls.js'

type Calls = typeof CALLS

/** The calls of `highwater.v1`. Each takes the fields of its request, and returns its answer. */
export type Admin = {
  readonly [Name in keyof Calls]: (
    request?: MessageInitShape<Calls[Name]['method']['input']>,
  ) => Promise<MessageShape<Calls[Name]['method']['output']>>
}

// A redrive or a receive may take half of this, and a change cannot be repeated if its answer is late.
const TIMEOUT_MS_MIN = 60_000

export function adminOf(connection: Connection): Admin {
  const attemptMs = Math.max(TIMEOUT_MS_MIN, connection.timeoutMs)
  const admin: Record<string, unknown> = {}
  for (const [name, call] of Object.entries(CALLS)) {
    const method: Method<DescMessage, DescMessage> = call.method
    admin[name] = async (request: MessageInitShape<DescMessage> = {}) => {
      checkMessage(method.input, request)
      return await connection.call(method, request, { attemptMs, mayRepeat: call.isReadOnly })
    }
  }
  return admin as Admin
}
