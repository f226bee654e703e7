// Package signup lets a workload create and change its own customers, subscriptions and wallets.
//
// [Allow] opens the event kinds that admins use for this to the tokens of such a workload, and
// [Service] turns an application's requests into those events. Invoices, evidence and restores
// therefore treat both alike.
//
// Invariants:
//
//   - A token reads and changes only customers whose account is below its own. Apply checks that.
//   - A request states a result, and commits only the events that are missing for it. So a retry
//     finishes an interrupted request, and repeats nothing.
//   - An event is refused if its subject has changed since the request read it.
//   - Names, addresses and external IDs are only in addenda.
//
// The package knows no wire format, and cannot change plans, prices or invoices.
package signup
