// Package recall finds the leases that a holder has to give back before their time is over.
//
// A node has one [Hub]. Each connected holder has a [Follower] ([Hub.Follow]), and [Follower.Look] returns what is recalled as of a snapshot.
//
// Invariants:
//   - It only reads. A recall returns no units, so no limit depends on one being delivered.
//   - A follower names each lease once, and only leases of its holder.
//   - The work of one look is bounded, however many leases and leaves there are.
//
// It neither waits nor sends: meter/watch does.
package recall
