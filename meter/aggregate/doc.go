// Package aggregate computes what a meter comes to by its definition.
//
// The two calls you need are [NewRule], whose [Rule] makes a [Sample] of each event that counts, and [New], whose [Aggregate] adds samples up.
//
// Invariants: results are exact, or say that they are not; samples can be added up in parts, in any order, and merged.
//
// It reads no ledger, so that a server's queries (meter/catalog) and an invoice that is verified offline (billing/invoice) run the same code.
package aggregate
