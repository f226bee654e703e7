// Package datadir is a node's directory: its configuration, what the node is (genesis, keys, certificate), and how the directories
// of a new cluster, of a node that joins and of a restored cluster are made. It opens no store and no connection.
//
// The calls you need are LoadConfig, with Config.LoadIdentity, for a directory that there is, and Init for those of a new cluster.
//
// Invariants:
//   - Everything secret is readable by its owner alone, and refused when others can read it.
//   - The configuration is written last: with it, a directory is complete.
//   - A node begins a Raft log only where a first-start file says so, which is gone as soon as there is a log.
package datadir
