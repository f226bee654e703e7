// Package sim runs a whole cluster, three nodes with consensus, ledger, rooms, edge and publisher, inside one bubble of virtual
// time (testing/synctest): the network loses, delays, repeats and holds what nodes say, disks fail, stall, fill up and lose
// what was not synced, clocks drift and jump, processes are killed, while clients go on to write and read. One seed draws the
// whole schedule.
//
// The two calls a test needs are Run, which runs one seed, and Outcome.Err, which joins everything that was found.
//
// After every step of the schedule the replicas are held against each other and against what every node has ever applied or
// published; after every healing, and at the end, test/invariants checks I1 to I9 on every replica, writes must have come back
// within ten seconds (I10), and what clients saw of quotas, approvals and reads must be linearizable (I2, by porcupine).
// At the very end the power of all nodes fails at once, and everything is checked again on what the disks have kept.
//
// TestBackupChain adds continuous backups to a bucket that fails and loses objects, and restores them after each fault.
//
// The order in which goroutines run is not drawn from the seed, so a seed that fails need not fail again: the trace is kept,
// and the seed is run several times.
package sim
