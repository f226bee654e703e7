package kind

// Recall tells a holder to stop spending from a lease and to close it. It returns no units: only the close does.
type Recall struct {
	Lease  uint64
	Reason RecallReason
}

// RecallReason says why a lease is recalled. A holder obeys a reason that it does not know like any other.
type RecallReason string

// The reasons for a recall.
const (
	RecallLimit    RecallReason = "limit"    // it was not granted under the limits that are in force now
	RecallShortage RecallReason = "shortage" // somebody was refused units that stand in leases
	RecallClosed   RecallReason = "closed"   // its account is closed, or it was written off
	RecallExpired  RecallReason = "expired"  // its time is over on the ledger, whatever the holder's clock says
	RecallRevoked  RecallReason = "revoked"  // its holder, the holder's key or the chain is suspended, revoked or expired
)
