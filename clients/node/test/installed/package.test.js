// The package in a project of its own. The script `check` runs this, in a copy of the source tree.
import assert from 'node:assert/strict'
import { copyFile, symlink, writeFile } from 'node:fs/promises'
import { execute, root, startProgram, temporaryFolder, test } from '../support.js'

const tools = `${root}clients/node/node_modules`

test('a strict TypeScript project sees the types of the packed client', async t => {
  const project = await temporaryFolder(t)
  await symlink(`${root}examples/node/node_modules`, `${project}/node_modules`)
  const source = `
    import { Client, type Handler } from 'highwater'
    import { runHandler } from 'highwater/testing'
    const bill: Handler<{ sum: number }> = message => message.json().sum.toFixed()
    await runHandler(bill, { sum: 1 })
    // @ts-expect-error The handler takes another type of message.
    await new Client().worker<string>('orders', 'billing').run(bill)`
  await writeFile(`${project}/main.mts`, source)
  const options = ['--strict', '--noEmit', '--module', 'nodenext', '--typeRoots', `${tools}/@types`, '--types', 'node']
  await assert.doesNotReject(execute(`${tools}/.bin/tsc`, [...options, 'main.mts'], { cwd: project }))
})

test('pnpm installs the client from a git URL', async t => {
  const repository = await temporaryFolder(t)
  const settings = ['user.name=Test', 'user.email=test@example.com', 'commit.gpgsign=false'].flatMap(one => ['-c', one])
  const git = (...args) =>
    execute('git', ['--git-dir', repository, '--work-tree', root, ...settings, ...args], { cwd: root })
  await execute('git', ['init', '--bare', repository])
  await git('add', 'clients')
  await git('commit', '--message', 'Add the client')

  // The dependencies are linked, and the compiler is in npm's cache, so that the test needs no registry.
  const project = await temporaryFolder(t)
  const links = ['@bufbuild/protobuf', '@grpc/grpc-js'].map(name => [name, `link:${tools}/${name}`])
  const manifest = { type: 'module', pnpm: { overrides: Object.fromEntries(links) } }
  await writeFile(`${project}/package.json`, JSON.stringify(manifest))
  const env = {
    ...process.env,
    npm_config_prefer_offline: 'true',
    npm_config_audit: 'false',
    npm_config_update_notifier: 'false',
  }
  const head = await git('rev-parse', 'HEAD')
  const url = `git+file://${repository}#${head.stdout.trim()}&path:clients/node`
  await execute(`${tools}/.bin/pnpm`, ['add', '--store-dir=store', `--allow-build=highwater@${url}`, url], {
    cwd: project,
    env,
  })

  await copyFile(`${root}examples/node/orders-publish.js`, `${project}/main.js`)
  assert.match(await startProgram(t, [`${project}/main.js`]).exits(), /offset 2/)
})
