// Package domains joins the rooms whose handlers the ledger calls: metering, oversight and sandboxes. They know nothing of one
// another; what one needs of another (a claim of a sandbox reserves quota, so does a claim of an approval) is given to it here,
// as a function of the same view.
//
// The two calls you need are Domains.Kinds, for a ledger's configuration, and Domains.Authorizer, for the edge.
//
// Invariant: what is wired here is called while the ledger applies, and gives the same result on every node. The authorizer is
// not: policy is asked before consensus, on the leader.
package domains
