// The worker: it deletes stale keys from a cache.
import { setTimeout } from 'node:timers/promises'
import { post } from './highwater.js'

const cache = new Map([['product-17', '<h1>Chair</h1>'], ['product-18', '<h1>Table</h1>']]) // yours may be Redis

async function handle ({ value: key }) {
  if (!key.startsWith('product-')) return { outcome: 'reject', reason: 'not the key of a product' } // a dead letter
  if (!cache.delete(key)) throw new Error('not in the cache') // tried again later
  console.log('deleted', key)
  return { outcome: 'ack' } // done
}

const queue = '/queues/stale-keys/cache'
let isStopping = false
for (const signal of ['SIGINT', 'SIGTERM']) process.once(signal, () => { isStopping = true })

// Without extensions, a message whose handler outlasts its lease would go to another worker too.
async function extend ({ lease, lease_ms: leaseMs }) {
  try {
    await post(`${queue}/settle`, { extend: [{ lease, for: `${leaseMs}ms` }] })
  } catch (error) {
    console.error(`the lease was not extended: ${error.message}`)
  }
}

// Each message has its own outcome, so an exception fails only that message.
async function work () {
  while (!isStopping) {
    try {
      const { messages: [message] } = await post(`${queue}/receive`, { wait: '5s' })
      if (!message) continue
      const extending = setInterval(extend, message.lease_ms / 3, message)
      const { outcome, ...details } = await handle(message).catch(error => ({ outcome: 'fail', reason: String(error) }))
      clearInterval(extending)
      await post(`${queue}/settle`, { [outcome]: [{ lease: message.lease, ...details }] })
    } catch (error) {
      console.error(`${error.message}; trying again`)
      await setTimeout(1_000)
    }
  }
}

await Promise.all(Array.from({ length: 4 }, work)) // four messages at a time
