package doctor

// checkAlerts checks that the nodes can mail their failures, if they are set up to.
func (r *Report) checkAlerts(up []Node) {
	var configured, failing, fromSetup bool
	var recipients uint32
	for _, n := range up {
		st := n.Status.GetAlerts()
		configured, recipients = configured || st != nil, max(recipients, st.GetRecipients())
		fromSetup = fromSetup || n.FromSetup
		if st.GetError() != "" {
			failing = true
			r.check("alerts", "", n).warn("check `mail` in creto.yaml and this node's route to the mail server; the nodes retry",
				"cannot mail the admins: %s", st.GetError())
		}
	}
	switch c := r.check("alerts", "", Node{}); {
	case !configured && fromSetup: // a cluster can be monitored in other ways
		c.ok("no node mails its failures; that needs `mail` in creto.yaml, and alerts that are not disabled")
	case !configured:
	case recipients == 0:
		c.warn("list an e-mail address under `admins` in creto.yaml and run `creto setup`, or give an admin one with `creto approver set`",
			"no tenant admin has an e-mail address, so nobody is told of failures")
	case !failing:
		c.ok("admins who are told of failures by e-mail: %d", recipients)
	}
}
