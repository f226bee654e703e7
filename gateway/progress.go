package gateway

import (
	"cmp"

	"github.com/creto-systems/creto/meter/genai"
	"github.com/creto-systems/creto/meter/kind"
)

// Progress keeps what a stream has reported so far, in case the gateway dies before its end.
func (s *watchedStream) Progress(id string, usage *genai.Call, finalInput bool) {
	a := s.attempt
	if usage != nil || a.settlement.RequestID == "" {
		a.noteProgress(id, usage, finalInput)
	}
}

// noteProgress records the request ID, or else the response's ID, and the usage if it is not nil.
func (a *attempt) noteProgress(responseID string, usage *genai.Call, finalInput bool) {
	known := kind.RunningCall{
		Call: a.grant.id, Reserved: a.grant.reserved, RequestID: cmp.Or(a.settlement.RequestID, responseID), Reported: reportedUsage(usage),
	}
	if usage != nil && finalInput && !a.grant.free {
		known.HoldCost, known.HoldBounds = a.grant.holdAfterInput(usage.Tokens.Prompt())
	}
	if known.RequestID != "" || usage != nil {
		a.g.accounting.Note(known)
	}
}

// keepReportedUsage adds the provider's last counts to the settlement of an unresolved call.
func (a *attempt) keepReportedUsage() {
	if r := &a.observed.Result; a.settlement.Unresolved {
		a.settlement.Reported = reportedUsage(cmp.Or(r.Call, r.Partial))
	}
}

func reportedUsage(usage *genai.Call) map[string]uint64 {
	if usage == nil {
		return nil
	}
	reported := map[string]uint64{}
	for _, q := range usage.Quantities() {
		reported[q.Meter] = q.N
	}
	return reported
}
