// Package cost says what usage has cost: by product, by account and by delegation, and with a file that proves one figure.
//
// The call you need is [Query]; [Figure] makes what a proof begins with. Both price the leaves of a window with the code that makes and
// verifies invoices (billing/invoice).
//
// Invariants:
//   - The products, the accounts' direct costs and the links' direct costs each add up to the answer's amount, exactly.
//   - Of the whole tenant, that is the net amount of the invoice for the same window, book and state, plus reported money.
//   - The amounts of accounts that do not lie below one another add up: prices by tiers are the whole tenant's, shared by units.
//
// A statement is a period's cost by day, team, person, agent and model. It reads only the leaves before
// the period's end, so later events cannot change it. What they change appears in later statements.
//
// [Rollups] cache daily subtotals for Query. They never change an answer.
//
// [Quoter] prices single events for money budgets, at the leader before consensus.
//
// The package decides nothing and is never called by Apply.
package cost
