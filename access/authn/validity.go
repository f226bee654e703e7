package authn

import (
	"errors"
	"fmt"
	"time"

	"github.com/creto-systems/creto/nhi/registry"
)

// Statuses of an agent token.
const (
	Live      = "live"
	Expired   = "expired"
	Revoked   = "revoked"
	Suspended = "suspended"
)

const renewHint = "run `creto agent renew NAME`, or `creto delegation create` and then `creto token create --under LINK`"

// Validity says whether an agent token can record usage, given its identity and its delegation.
type Validity struct {
	Status string
	// Until is the earlier of the token's and the delegation's expiry, in Unix nanoseconds.
	Until int64
	// Reason gives the cause and the fix if the identity or the delegation has ended the token.
	Reason string
}

// ValidityOf evaluates a token as of a log index and a time in Unix nanoseconds.
func ValidityOf(v registry.View, t *registry.Token, asOf uint64, now int64) (Validity, error) {
	out := Validity{Status: Live, Until: t.Until}
	var chainErr error
	if !t.Link.IsZero() {
		link, err := registry.ResolveLink(v, t.Link, asOf)
		if err != nil {
			return Validity{}, err
		}
		// A link never outlives its parent, so the last link has the chain's expiry.
		out.Until = min(out.Until, link.Link.Expires*int64(time.Millisecond))
		_, chainErr = registry.ResolveChain(v, t.Link, asOf)
	}
	holder, err := registry.ResolveIdentity(v, t.Agent, asOf)
	if err != nil {
		return Validity{}, err
	}
	renewHint := renewHint
	if t.Short {
		renewHint = "run `creto login`; for a workload, ask its owner to run `creto agent renew NAME`"
	}
	switch own := t.Live(now); {
	case own != nil && t.Short:
		if out.Status = Expired; errors.Is(own, registry.CodeTokenRevoked) {
			out.Status = Revoked
		}
		out.Reason = "it is a short-lived token; start the program with `creto run`, which refreshes it, and run `creto login` if you are signed out"
	case errors.Is(own, registry.CodeTokenRevoked):
		out.Status = Revoked
	case own != nil:
		out.Status = Expired
	case holder.Status == registry.Revoked:
		out.Status = Revoked
		out.Reason = fmt.Sprintf("identity %s is revoked; create a new identity and token", t.Agent)
	case holder.Status == registry.Suspended:
		out.Status = Suspended
		out.Reason = fmt.Sprintf("identity %s is suspended; resume it with `creto identity resume`", t.Agent)
	case errors.Is(chainErr, registry.CodeSuspended):
		out.Status = Suspended
		out.Reason = fmt.Sprintf("an issuer of delegation %s is suspended; resume it with `creto identity resume`", t.Link)
	case chainErr != nil:
		out.Status = Revoked
		out.Reason = fmt.Sprintf("delegation %s, or a link, key or identity in its chain, is revoked; to replace it, %s", t.Link, renewHint)
	case now >= out.Until:
		out.Status = Expired
		out.Reason = fmt.Sprintf("delegation %s expired at %s; to renew it, %s",
			t.Link, time.Unix(0, out.Until).UTC().Format(time.RFC3339), renewHint)
	}
	return out, nil
}
