// Ways to wait that an AbortSignal can end.
import { setMaxListeners } from 'node:events'
import { setTimeout as sleep } from 'node:timers/promises'

/** Lets one task wait until another has changed something. */
export class Wakeup {
  #resolve: (() => void) | undefined

  wait(): Promise<void> {
    return new Promise(resolve => {
      this.#resolve = resolve
    })
  }

  readonly notify = (): void => this.#resolve?.()
}

/**
 * A controller that is also aborted with any of its parents. Its owner aborts it after use, which detaches it from
 * them. `AbortSignal.any` does not serve, because in Node.js 20 it leaks memory with a parent that lives long.
 */
export class Scope extends AbortController {
  constructor(...parents: (AbortSignal | undefined)[]) {
    super()
    setMaxListeners(0, this.signal)
    for (const parent of parents) {
      if (parent?.aborted) this.abort(parent.reason)
      if (!parent || this.signal.aborted) continue
      const follow = () => this.abort(parent.reason)
      parent.addEventListener('abort', follow)
      this.signal.addEventListener('abort', () => parent.removeEventListener('abort', follow))
    }
  }
}

/** Waits for a promise, or throws the reason of the signal. The work behind the promise continues. */
export function abortable<T>(promise: Promise<T>, signal: AbortSignal): Promise<T> {
  return new Promise((resolve, reject) => {
    const abort = () => reject(signal.reason)
    if (signal.aborted) abort()
    signal.addEventListener('abort', abort)
    promise.then(resolve, reject).finally(() => signal.removeEventListener('abort', abort))
  })
}

/** Waits for a time, or until the signal is aborted. */
export async function pause(ms: number, signal: AbortSignal): Promise<void> {
  await sleep(ms, undefined, { signal }).catch(() => {})
}
