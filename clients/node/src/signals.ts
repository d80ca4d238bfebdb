// Stops the workers of a process at SIGTERM or Ctrl-C. They share one listener for each signal.

const SIGNALS = ['SIGINT', 'SIGTERM'] as const
// A terminal and a parent process such as npm may both pass on the same Ctrl-C.
const REPETITION_MS = 1_000

const stoppers = new Set<() => void>()

/** Calls `stop` at a signal; a later signal has its usual effect. Returns the function that undoes this. */
export function stopAtSignal(stop: () => void): () => void {
  for (const signal of SIGNALS) {
    if (!process.listeners(signal).includes(stopAll)) process.on(signal, stopAll)
  }
  stoppers.add(stop)
  return () => {
    stoppers.delete(stop)
    if (stoppers.size === 0) removeListeners()
  }
}

function stopAll(): void {
  for (const stop of stoppers) stop()
  setTimeout(removeListeners, REPETITION_MS).unref()
}

function removeListeners(): void {
  for (const signal of SIGNALS) process.off(signal, stopAll)
}
