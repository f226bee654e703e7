// Package invoice makes the bill of a period from the leaves of a tenant's log and a price book.
//
// The two calls you need are [NewDraft], whose [Draft.Add] takes every leaf of the period (it is a verify.Options.Visit), once more if
// [Draft.Again] says so, and [Draft.Finish], which prices them. [Diff] says where two invoices differ: an invoice is right if whoever
// has the same log and the same book computes the same.
//
// Invariants:
//   - An invoice is a function of the leaves and the book. It reads no clock, no state and no network.
//   - What it counts is what the leaves say: the quantities of all accepted leaves, reversals subtracted, each once.
//   - The shares of accounts, agents and chains add up to their item, the items to the net amount, exactly.
//   - Usage that the book does not price is listed, never free.
//
// It sends nothing and numbers nothing. Who pays for what it is told ([Draft.Bill]).
package invoice
