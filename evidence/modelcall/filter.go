//go:build !js

package modelcall

import (
	"bytes"
	"slices"
	"strconv"

	"github.com/creto-systems/creto/internal/lazy/regexp"
	"github.com/creto-systems/creto/nhi"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// Filter selects the calls that match all of its nonzero fields.
type Filter struct {
	Agent               nhi.ID
	Unresolved          bool
	Deployment, Session string
	// Since and Until are a half-open range of reservation times, in ns.
	Since, Until int64
	// ProviderStatus matches calls whose reason names one of these HTTP statuses.
	ProviderStatus []int
}

// statusReason is how gateways begin the reason of a call that a provider answered with an error.
var statusReason = regexp.MustCompile(`^the provider answered with status (\d{3})\b`)

func (f Filter) matches(c *cretov1.OpenCall) bool {
	switch at := c.GetReservedNs(); {
	case f.Unresolved && !c.GetUnresolved(),
		!f.Agent.IsZero() && !bytes.Equal(c.GetAgent(), f.Agent[:]),
		f.Deployment != "" && c.GetDeployment() != f.Deployment,
		f.Session != "" && c.GetSession() != f.Session,
		at < f.Since, f.Until != 0 && at >= f.Until:
		return false
	case len(f.ProviderStatus) == 0:
		return true
	}
	m := statusReason.FindStringSubmatch(c.GetReason())
	return m != nil && slices.ContainsFunc(f.ProviderStatus, func(status int) bool { return strconv.Itoa(status) == m[1] })
}

func (f Filter) matchesRecord(r *Record) bool {
	c := &cretov1.OpenCall{
		Agent: r.Leaf.Agent[:], ReservedNs: r.Leaf.Time, Unresolved: r.Status == Unresolved,
		Deployment: r.Reservation.Deployment, Session: r.Reservation.Session,
	}
	if r.End != nil {
		c.Reason = r.End.Reason
	}
	return f.matches(c)
}
