// Takes one customer through every sign-up route with Lago's JavaScript client.
// Arguments: the URL, a token, and the directory that has node_modules.
import assert from 'node:assert/strict'
import { createRequire } from 'node:module'

const [url, token, modules] = process.argv.slice(2)
const { Client } = createRequire(modules + '/')('lago-javascript-client')
const { customers, subscriptions, wallets, walletTransactions, events, plans } = Client(token, { baseUrl: url + '/lago/api/v1' })

const failure = async (response) => `${response.status} ${JSON.stringify(response.error ?? (await response.json()))}`
const ok = (call) => call.then((r) => Object.values(r.data)[0], async (e) => assert.fail(e.status ? await failure(e) : e))
const refused = async (call, pattern) => assert.match(await call.then((r) => JSON.stringify(r.data), failure), pattern)
const has = (got, want) => assert.partialDeepStrictEqual(got, want)

const id = 'jane@example.org'
const setCustomer = (fields) => customers.createCustomer({ customer: { external_id: id, ...fields } })
const subscribe = (fields) => subscriptions.createSubscription({ subscription: { external_customer_id: id, external_id: 'jane-1', ...fields } })
const update = (fields) => subscriptions.updateSubscription('jane-1', { subscription: fields })

// An upsert keeps what it does not set, and null clears a field.
const jane = await ok(setCustomer({ name: 'Jane Marker', email: 'jane@example.org', city: 'Zürich', metadata: [{ key: 'tier', value: 'gold' }] }))
await ok(setCustomer({ zipcode: '8001', email: null, tax_codes: [], net_payment_term: null }))
has(await ok(customers.findCustomer(id)), { lago_id: jane.lago_id, name: 'Jane Marker', city: 'Zürich', zipcode: '8001', email: null, metadata: [{ value: 'gold' }] })
for (const [field, value] of Object.entries({ tax_codes: ['vat'], net_payment_term: 0, currency: 'EUR', timezone: 'Mars/Olympus', name: 'a\nb', later_field: 1 })) {
  await refused(setCustomer({ [field]: value }), new RegExp(`^422 .*"${field}"`))
}
await refused(setCustomer({ billing_configuration: { invoice_grace_period: 3 } }), /^422 .*invoice_grace_period/)

// An admin's customer and subscription are out of reach, and so are plans.
await refused(customers.findCustomer('walk-in'), /^404 .*customer_not_found/)
await refused(setCustomer({ external_id: 'walk-in' }), /^422 .*value_already_exist/)
await refused(subscribe({ external_id: 'walk-in-1', plan_code: 'pro' }), /^422 .*value_already_exist/)
await refused(subscriptions.destroySubscription('walk-in-1'), /^404 .*subscription_not_found/)
await refused(events.createEvent({ event: { transaction_id: 'w', external_subscription_id: 'walk-in-1', code: 'scan', properties: { pages: 1 } } }), /^422 /)
await refused(plans.createPlan({ plan: { code: 'free' } }), /^404 /)

// A refused subscription creates no customer.
await refused(subscribe({ external_customer_id: 'nobody', plan_code: 'gold' }), /^404 .*plan_not_found/)
await refused(subscribe({ external_customer_id: 'nobody', plan_code: 'pro', plan_overrides: { amount_cents: 1 } }), /^422 .*plan_overrides/)
await refused(customers.findCustomer('nobody'), /^404 /)

const first = await ok(subscribe({ plan_code: 'pro', name: 'Main', billing_time: 'anniversary' }))
has(await ok(subscribe({ plan_code: 'starter' })), { lago_id: first.lago_id, name: 'Main', plan_code: 'pro', next_plan_code: 'starter' })
has(await ok(subscriptions.destroySubscription('jane-1', { status: 'pending' })), { status: 'active', next_plan_code: null })
await refused(update({ ending_at: '2200-01-01T00:00:00Z' }), /^422 .*ending_at/)
assert.ok((await ok(update({ name: 'Last', ending_at: first.current_billing_period_ending_at }))).ending_at)
await refused(subscribe({ plan_code: 'starter' }), /^422 .*ending_at/)
has(await ok(update({ ending_at: null })), { name: 'Last', ending_at: null, status: 'active' })

// A second subscription gets its own account, and an ended one passes its ID on.
const second = await ok(subscribe({ external_id: 'jane-2', plan_code: 'starter' }))
await ok(events.createEvent({ event: { transaction_id: 'j', external_subscription_id: 'jane-2', code: 'scan', properties: { pages: 1 } } }))
await refused(subscriptions.destroySubscription('jane-2', { on_termination_invoice: 'skip' }), /^422 .*on_termination_invoice/)
has(await ok(subscriptions.destroySubscription('jane-2')), { status: 'terminated' })
await refused(subscriptions.findSubscription('jane-2'), /^404 /)
assert.notEqual((await ok(subscribe({ external_id: 'jane-2', plan_code: 'starter' }))).lago_id, second.lago_id)
const list = await subscriptions.findAllSubscriptions({ external_customer_id: id, 'status[]': ['active', 'terminated'] })
assert.deepEqual(list.data.subscriptions.map((s) => `${s.external_id} ${s.status}`), ['jane-2 active', 'jane-2 terminated', 'jane-1 active'])

const newWallet = (fields) => wallets.createWallet({ wallet: { external_customer_id: id, name: 'Jane Marker', currency: 'USD', rate_amount: '2', granted_credits: '5', ...fields } })
const wallet = await ok(newWallet())
has(await ok(newWallet()), { lago_id: wallet.lago_id, code: 'jane_marker', balance_cents: 1000 })
await refused(newWallet({ granted_credits: '6' }), /^422 .*"code"/)
await refused(newWallet({ code: 'b', invoice_requires_successful_payment: true }), /^422 .*invoice_requires_successful_payment/)
await refused(newWallet({ code: 'b', recurring_transaction_rules: [{ trigger: 'interval' }] }), /^422 .*recurring_transaction_rules/)
await refused(newWallet({ code: 'b', granted_credits: '-1' }), /^422 .*granted_credits/)

const topUp = (fields, key) =>
  walletTransactions.createWalletTransaction({ wallet_transaction: { wallet_id: wallet.lago_id, paid_credits: '1', ...fields } }, { headers: key ? { 'Idempotency-Key': key } : {} })
const both = await Promise.allSettled([topUp(), topUp()])
assert.deepEqual(both.map((r) => (r.value ?? r.reason).status).sort(), [200, 422])
const [keyed] = await ok(topUp({}, 'k'))
assert.deepEqual(await ok(topUp({}, 'k')), [keyed])
assert.deepEqual(await ok(walletTransactions.findWalletTransaction(keyed.lago_id)), keyed)
await refused(topUp({ paid_credits: '3' }, 'k'), /^422 .*idempotency_key/)
await refused(topUp({ voided_credits: '1' }), /^422 .*voided_credits/)
const history = await wallets.findAllWalletTransactions(wallet.lago_id)
assert.deepEqual(history.data.wallet_transactions.map((t) => `${t.transaction_status} ${t.credit_amount}`), ['purchased 1', 'purchased 1', 'granted 5'])

// This month's fees will use all of the credit.
has(await ok(wallets.findWallet(wallet.lago_id)), { balance_cents: 1400, credits_balance: '7', ongoing_balance_cents: 0, ongoing_usage_balance_cents: 1400 })
has(await ok(wallets.destroyWallet(wallet.lago_id)), { status: 'terminated' })
has(await ok(wallets.destroyWallet(wallet.lago_id)), { status: 'terminated' })
await refused(topUp({}, 'late'), /^422 .*wallet_is_terminated/)
