package doctor

// History is the result of comparing the cluster's head with the one that the caller has saved.
type History struct {
	Restored string // describes a signed restore since the saved head
	Err      error  // the contradiction, or why nothing was compared
	Accept   string // set for a contradiction: how to go on with the cluster as it is
	// Unconfirmed means that the contradiction is a restore whose signers this machine cannot confirm.
	Unconfirmed bool
}

// CheckHistory fails for a cluster that was rolled back or forked.
func (r *Report) CheckHistory(h History) {
	switch c := r.check("history", "restore", Node{}); {
	case h.Unconfirmed:
		c.fail(h.Accept, "%v", h.Err)
	case h.Accept != "":
		c.fail("later kill switches, revocations and used approvals may be undone; stop the nodes, and restore the newest backup; "+h.Accept, "%v", h.Err)
	case h.Err != nil:
		c.notChecked("cannot compare the cluster's head with the saved one", h.Err)
	case h.Restored != "":
		c.ok("%s", h.Restored)
	default:
		c.ok("the cluster contradicts no head that this machine has saved")
	}
}
