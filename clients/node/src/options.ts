// Checks of arguments. Programs in plain JavaScript have no compiler to find a misspelt option.
import { inspect } from 'node:util'

/** Node.js runs a timer with a longer delay at once. */
export const TIMER_MS_MAX = 2 ** 31 - 1

/** Takes what is left of an options object after the known options were taken out. */
export function refuseUnknown(rest: object, method: string): void {
  const [name] = Object.keys(rest)
  if (name !== undefined) throw new TypeError(`${method} has no option '${name}'`)
}

export function checkInteger(
  name: string,
  value: number | undefined,
  min: number,
  max = Number.MAX_SAFE_INTEGER,
): void {
  if (value === undefined) return
  if (typeof value !== 'number') throw new TypeError(`${name} must be a number, not ${inspect(value)}`)
  if (!Number.isInteger(value) || value < min || value > max) {
    throw new RangeError(`${name} must be an integer from ${min} to ${max}, not ${value}`)
  }
}

/** Converts an optional duration for a 64-bit field of a request. */
export function durationToWire(name: string, ms: number | undefined): bigint | undefined {
  checkInteger(name, ms, 0)
  return ms === undefined ? undefined : BigInt(ms)
}
