// The error of every operation, and what it says about a retry.
import { fromBinary } from '@bufbuild/protobuf'
import { type StatusObject, status } from '@grpc/grpc-js'
import { ErrorCode, ErrorSchema, type Error as WireError } from './generated/highwater/v1/common_pb.js'
import type { JobId } from './jobs.js'

/** The reason of an error: a name from `highwater.v1.ErrorCode`, or one of the client's own. */
export type Code =
  | keyof typeof ErrorCode
  | 'BAD_CERTIFICATE'
  | 'BUFFER_FULL'
  | 'CLOSED'
  | 'JOB_EXPIRED'
  | 'JOB_FAILED'
  | 'TIMEOUT'
  | 'UNREACHABLE'

// After these errors of a server, the request may have been carried out.
const UNDECIDED: Code[] = ['INTERNAL', 'STORAGE_FAILED', 'OUTCOME_UNKNOWN']

// Without an error of the server, these mean that another program answers at the address, or a message is too large.
const PERMANENT = [
  status.INVALID_ARGUMENT,
  status.NOT_FOUND,
  status.PERMISSION_DENIED,
  status.RESOURCE_EXHAUSTED,
  status.UNAUTHENTICATED,
  status.UNIMPLEMENTED,
]

/** An operation failed. */
export class HighwaterError extends Error {
  override readonly name = 'HighwaterError'
  readonly code: Code
  /** Whether the same call may succeed later. */
  readonly retryable: boolean
  /** Whether the operation may have taken effect despite the error. */
  readonly mayBeDone: boolean
  /** The stored job, if the error came during the wait for its result. */
  declare job?: JobId

  constructor(message: string, code: Code, { retryable = false, mayBeDone = false } = {}) {
    super(message)
    this.code = code
    this.retryable = retryable
    this.mayBeDone = mayBeDone
  }
}

export function hasCode(error: unknown, ...codes: Code[]): error is HighwaterError {
  return error instanceof HighwaterError && codes.includes(error.code)
}

export function withMayBeDone(error: HighwaterError, mayBeDone: boolean): HighwaterError {
  return new HighwaterError(error.message, error.code, { retryable: error.retryable, mayBeDone })
}

export function errorOfServer(error: WireError): HighwaterError {
  // A newer server may send a code that this client does not know.
  const code = (ErrorCode[error.code] ?? 'UNSPECIFIED') as Code
  return new HighwaterError(error.message, code, { retryable: error.retryable, mayBeDone: UNDECIDED.includes(code) })
}

export function errorOfCall(server: string, failure: StatusObject): HighwaterError {
  const [encoded] = failure.metadata.get('highwater-error-bin')
  if (Buffer.isBuffer(encoded)) return errorOfServer(fromBinary(ErrorSchema, encoded))

  const retryable = !PERMANENT.includes(failure.code)
  const mayBeDone = !/^(No connection established|Name resolution failed)/.test(failure.details)
  const reason = failure.details.replace(
    /^No connection established\. Last error: (Error: )?|\. Resolution note: $/g,
    '',
  )
  if (!mayBeDone && /certificate/i.test(reason)) {
    const advice = "check the options ca and certificate, and the names in the node's certificate"
    return new HighwaterError(`TLS with ${server} failed (${reason.trim()}); ${advice}`, 'BAD_CERTIFICATE')
  }
  return unreachable(server, reason, { retryable, mayBeDone })
}

export function unreachable(
  server: string,
  reason: string,
  flags = { retryable: true, mayBeDone: false },
): HighwaterError {
  const advice = 'check that a node has its gRPC port there, and that the TLS settings match'
  return new HighwaterError(`no answer from ${server} (${reason.trim()}); ${advice}`, 'UNREACHABLE', flags)
}

/** Returns a field that every answer of its kind has. */
export function required<T>(field: T | undefined, name: string): T {
  if (field === undefined) throw new HighwaterError(`the node's answer has no ${name}`, 'INTERNAL', { mayBeDone: true })
  return field
}
