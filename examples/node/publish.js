// The service: its products have changed, so their cached pages are stale.
import { post } from './highwater.js'

for (const key of ['product-17', 'product-18', 'product-99', 'oops']) {
  await post('/topics/stale-keys/messages', key)
  console.log('published', key)
}
