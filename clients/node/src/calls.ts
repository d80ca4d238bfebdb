// The administrative calls, which follow from the definitions of the API.
import type { DescField, DescMessage, MessageInitShape, MessageShape } from '@bufbuild/protobuf'
import type { Method } from './channel.js'
import type { Connection } from './connection.js'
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
      refuseUnknownFields(method.input, request)
      return await connection.call(method, request, { attemptMs, mayRepeat: call.isReadOnly })
    }
  }
  return admin as Admin
}

/** The encoder would pass over a misspelt field, and a dry run would then be a real one. */
function refuseUnknownFields(kind: DescMessage, message: unknown): void {
  if (typeof message !== 'object' || message === null || Array.isArray(message)) {
    throw new TypeError(`${kind.name} must be an object with its fields`)
  }
  for (const [name, value] of Object.entries(message)) {
    if (value === undefined || name === '$typeName' || name === '$unknown') continue
    const member = kind.members.find(member => member.localName === name)
    if (!member) {
      const known = kind.members.map(member => member.localName).join(', ')
      throw new TypeError(`${kind.name} has no field '${name}'; it has ${known || 'none'}`)
    }
    if (member.kind === 'field') checkValue(member, value)
    else checkChoice(name, member.fields, value)
  }
}

function checkChoice(name: string, fields: DescField[], choice: { case?: string; value?: unknown }): void {
  const isEmpty = typeof choice === 'object' && Object.values(choice).every(part => part === undefined)
  if (isEmpty) return
  const field = fields.find(field => field.localName === choice.case)
  if (!field || choice.value === undefined) {
    const cases = fields.map(field => field.localName).join(', ')
    throw new TypeError(`${name} must be { case, value } with one of the cases ${cases}`)
  }
  checkValue(field, choice.value)
}

function checkValue(field: DescField, value: unknown): void {
  if (field.fieldKind === 'list' && !Array.isArray(value)) throw new TypeError(`${field.localName} must be an array`)
  if (!field.message) return
  if (field.fieldKind === 'message') refuseUnknownFields(field.message, value)
  else for (const item of Object.values(value ?? {})) refuseUnknownFields(field.message, item)
}
