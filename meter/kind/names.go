package kind

// The kinds of events that the meter decides.
const (
	Usage   = "usage"
	Account = "quota.account"
	Set     = "quota.set"

	MoveAccount  = "quota.account.move"
	CloseAccount = "quota.account.close"

	RenameAccount = "quota.account.rename"

	Renumber = "quota.renumber" // with an empty map as its body

	Reserve  = "quota.reserve"
	Settle   = "quota.settle"
	Close    = "quota.close"
	WriteOff = "quota.writeoff"
	Release  = "quota.release"
	Correct  = "quota.correct"
	Credit   = "quota.grant"
	Share    = "quota.share"
	Raise    = "quota.raise" // also an operation that people approve: see RaiseParams
	Zone     = "admin.tz"    // of the system log
)

// The kinds of system leaves that the meter brings about.
const (
	ThresholdReached = "system.quota.threshold" // body Threshold
	LeaseExpired     = "system.lease.expired"   // body LeaseExpiry
)
