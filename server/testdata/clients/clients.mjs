// Reports usage with the clients that two products publish, as their manuals show it, and prints what they make of the answers.
// Arguments: URL prefix of the api listener, token, account, and a key that reads: the tenant's id, a colon and a read token.
import { OpenMeter } from '@openmeter/sdk'
import * as lago from 'lago-javascript-client'

const [url, token, account, reader] = process.argv.slice(2)
const say = (what, value) => console.log(what + ':', JSON.stringify(value))
const tried = async (what, call) => {
  try {
    say(what, (await call()) ?? 'done')
  } catch (e) {
    say(what, { refused: e.status ?? e.response?.status ?? String(e) })
  }
}

const openmeter = new OpenMeter({ baseUrl: url + '/openmeter', apiKey: token })
const event = { id: 'om-1', source: 'client', type: 'om-tokens', subject: account, data: { value: 7, model: 'm' }, time: new Date(1767225600000) }
await tried('openmeter one', () => openmeter.events.ingest(event))
await tried('openmeter again', () => openmeter.events.ingest(event))
await tried('openmeter batch', () => openmeter.events.ingest([{ ...event, id: 'om-2' }, { ...event, id: 'om-3' }]))
await tried('openmeter conflict', () => openmeter.events.ingest({ ...event, data: { value: 8, model: 'm' } }))

const meters = new OpenMeter({ baseUrl: url + '/openmeter', apiKey: reader }).meters
const since = { from: new Date(1767225600000), to: new Date(4102444800000) }
const rows = (answer) => answer.data.map((r) => [r.value, r.subject === account, r.windowStart.getTime() === since.from.getTime(), r.groupBy])
await tried('openmeter query', async () => rows(await meters.query('om-tokens', { ...since, subject: [account], groupBy: ['model'] })))
await tried('openmeter filtered', async () => rows(await meters.query('om-tokens', { ...since, filterGroupBy: { model: 'other' } })))
await tried('openmeter query by body', async () => rows(await meters.queryPost('om-tokens', { ...since, filterGroupBy: { model: ['m'] } })))
await tried('openmeter query by who reports', () => openmeter.meters.query('om-tokens'))

const client = lago.Client(token, { baseUrl: url + '/lago/api/v1' })
const used = { transaction_id: 'tx-1', external_subscription_id: account, code: 'lago-tokens', timestamp: 1767225600, properties: { value: 5 } }
const shown = (e) => ({ transaction_id: e.transaction_id, code: e.code, timestamp: e.timestamp })
await tried('lago one', async () => shown((await client.events.createEvent({ event: used })).data.event))
await tried('lago again', () => client.events.createEvent({ event: used }))
await tried('lago batch', async () => (await client.events.createBatchEvents({ events: [{ ...used, transaction_id: 'tx-2' }, { ...used, transaction_id: 'tx-3' }] })).data.events.map(shown))
await tried('lago stranger', () => lago.Client('wrong', { baseUrl: url + '/lago/api/v1' }).events.createEvent({ event: used }))
