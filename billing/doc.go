// Package billing has the handlers for price books, invoices, credit notes, wallets and contracts.
//
// The two calls you need are [New], whose [Billing.Kinds] the server gives to the ledger, and [LookupBook], which returns a price book by
// its hash and until when it holds. [BilledFor] says which invoice bills a customer for a time.
//
// Invariants:
//
//   - A price book is activated by a person other than its proposer.
//   - Of the books with one id, at most one holds at any time.
//   - The numbers of a series have no gaps, and none is given twice.
//   - No moment of a customer is billed by two invoices that are not void, and credit notes never exceed their invoice.
//   - Credit is drawn once, together with the invoice that draws it, and comes back when that is void.
//
// It reads no price and adds up no usage: books and invoices are files, and the ledger knows their hashes.
//
// This folder also holds price books, costs, invoices, imports of usage and Stripe. Its packages may
// import the folders from internal to messaging in docs/architecture.md, and light packages of later
// ones.
package billing
