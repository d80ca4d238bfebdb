// Checks the fields of a request. The encoder would pass over a misspelt one, and convert a value of the wrong type: the
// text 'false' would become true.
import { type DescField, type DescMessage, ScalarType } from '@bufbuild/protobuf'

export function checkMessage(kind: DescMessage, message: unknown): void {
  if (!isPlainObject(message)) throw new TypeError(`${kind.name} must be an object with its fields`)
  for (const [name, value] of Object.entries(message)) {
    if (value === undefined || name === '$typeName' || name === '$unknown') continue
    const member = kind.members.find(member => member.localName === name)
    if (!member) {
      const known = kind.members.map(member => member.localName).join(', ')
      throw new TypeError(`${kind.name} has no field '${name}'; it has ${known || 'none'}`)
    }
    if (member.kind === 'field') checkField(member, value)
    else checkChoice(name, member.fields, value)
  }
}

function isPlainObject(value: unknown): value is Record<string, unknown> {
  return Object.prototype.toString.call(value) === '[object Object]'
}

function checkChoice(name: string, fields: DescField[], choice: unknown): void {
  if (isPlainObject(choice)) {
    if (Object.values(choice).every(part => part === undefined)) return
    const field = fields.find(field => field.localName === choice.case)
    if (field) {
      checkField(field, choice.value)
      return
    }
  }
  const cases = fields.map(field => field.localName).join(', ')
  throw new TypeError(`${name} must be { case, value } with one of the cases ${cases}`)
}

function checkField(field: DescField, value: unknown): void {
  if (field.fieldKind === 'list') {
    if (!Array.isArray(value)) throw new TypeError(`${field.localName} must be an array`)
    for (const item of value) checkValue(field, item)
  } else if (field.fieldKind === 'map') {
    if (!isPlainObject(value)) throw new TypeError(`${field.localName} must be a plain object`)
    for (const item of Object.values(value)) checkValue(field, item)
  } else {
    checkValue(field, value)
  }
}

function checkValue(field: DescField, value: unknown): void {
  if (field.message) {
    checkMessage(field.message, value)
    return
  }
  const [expected, isRight] = expectation(field, value)
  // The value may be a password, so only its type is shown.
  if (!isRight) throw new TypeError(`${field.localName} must be ${expected}, not this ${typeof value}`)
}

/** Returns what a field takes, and whether the value is that. */
function expectation(field: DescField, value: unknown): [string, boolean] {
  if (field.enum) {
    const values = field.enum.values.map(known => `${known.number} (${known.localName})`).join(', ')
    return [`one of the numbers ${values}`, field.enum.values.some(known => known.number === value)]
  }
  switch (field.scalar) {
    case ScalarType.STRING:
      return ['a string', typeof value === 'string']
    case ScalarType.BOOL:
      return ['true or false', typeof value === 'boolean']
    case ScalarType.BYTES:
      return ['a Buffer or a Uint8Array', value instanceof Uint8Array]
    case ScalarType.DOUBLE:
      return ['a number', typeof value === 'number']
    case ScalarType.INT64:
    case ScalarType.SINT64:
    case ScalarType.UINT64:
      return ['a bigint or a safe integer', typeof value === 'bigint' || Number.isSafeInteger(value)]
    default:
      return ['an integer', Number.isInteger(value)]
  }
}
