// Package timekeeper keeps consensus time on one node: it has the node's clock observed, has the voters' clocks certified while
// the node leads, dissents from stamps that its own clock excludes while it follows, and has heads of the log stamped by outside
// authorities.
//
// The two calls you need are New and Keeper.Run; Keeper.Applied is told of every round that the node applies. The node calls
// Keeper.Flush before each proposal and Keeper.Sync before each linearizable read, because an idle leader defers certificates.
//
// Invariants:
//   - Nothing that is stamped depends on it. What it proposes are signed observations; the ledger decides what they certify.
//   - A clock says how far it may be off. One that was moved, or that nobody vouches for, does not count.
//   - An authority that is slow or gone costs its own tokens only.
package timekeeper
