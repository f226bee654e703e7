package request

import (
	"github.com/creto-systems/creto/access/people"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/meter"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/canon"
	"github.com/creto-systems/creto/nhi/registry"
)

// A request for two admins is confirmed as a chain of parts, whatever its size. The first admin's
// acceptance has one addendum, their reason, and leaves the request waiting. The second admin's passkey
// signs the same head of the chain. The leader then commits the events in the first admin's name, so
// the ledger knows who made each agent and who holds each secret.

// First is the first admin's confirmation of a request that needs two.
type First struct {
	Admin        nhi.ID     `cbor:"1,keyasint"`
	Confirmation uint64     `cbor:"2,keyasint"` // index of the passkey's event
	Head         nhi.Digest `cbor:"3,keyasint"` // of the chain
	Index        uint64     `cbor:"4,keyasint"` // of the acceptance
	Reason       nhi.Digest `cbor:"5,keyasint"` // the acceptance's addendum
}

// SecondBody is the second admin's confirmation.
type SecondBody struct {
	Request uint64     `cbor:"1,keyasint"`
	Head    nhi.Digest `cbor:"2,keyasint"` // so that the passkey's signature covers the events
}

func (*SecondBody) check() error { return nil }

// Encode returns the canonical body.
func (b *SecondBody) Encode() ([]byte, error) { return canon.Marshal(b) }

// awaitSecond records the first admin's confirmation, and gives the others a week.
func (h handler) awaitSecond(v ledger.View, ev *ledger.Event, at int64, r *Request) ledger.Decision {
	index, _ := nhi.ConfirmationIndex(ev.Gateway.Token)
	c, _ := ledger.GetConfirmation(v, ev.Agent, index)
	if len(ev.Addenda) != 1 || len(c.Events) != c.Done+2 {
		return meter.Refuse(verify.OutcomeInvalid, "the first of two admins confirms one reason and the head of the chain")
	}
	r.First = &First{Admin: ev.Agent, Confirmation: index, Head: c.Events[c.Done+1], Index: v.NextIndex(), Reason: ev.Addenda[0]}
	r.Body.Expires = at + int64(MaxLifetime)
	d := r.save(v, timerEnd, r.Body.Expires)
	d.Writes = append(d.Writes, h.announce(v, r, at)...)
	return d
}

// FirstObstacle returns why the first admin's confirmation no longer counts, or "".
func (r *Request) FirstObstacle(v ledger.View) string {
	if r.First == nil {
		return ""
	}
	if !IsActiveAdmin(v, r.First.Admin) {
		return "the admin who confirmed it first is suspended, or is no longer a tenant admin"
	}
	if restore, ok := ledger.LastRestore(v); ok && restore.Index > r.First.Index {
		return "the cluster was restored after the first confirmation, so a later rejection may be lost"
	}
	return ""
}

// SecondObstacle returns why an admin cannot be the second one of a request, or "".
func (r *Request) SecondObstacle(v ledger.View, admin nhi.ID) string {
	switch why := r.FirstObstacle(v); {
	case why != "":
		return why
	case registry.SamePerson(ledger.RegistryView(v), admin, r.First.Admin):
		return "you confirmed it first, so another admin must confirm it too"
	case people.SameHuman(v, admin, r.First.Admin),
		v.Active() >= level.DefaultTwoAdmins && people.ShareHolder(v, admin, r.First.Admin): // also to turn the rule on
		return "one person could hold both your passkey and the first admin's, because they saw an invitation's link"
	}
	return ""
}

func second(v ledger.View, ev *ledger.Event, at int64, b *SecondBody) ledger.Decision {
	r, refused := confirmable(v, ev, at, b.Request)
	if refused != nil {
		return *refused
	}
	if r.First == nil || r.First.Head != b.Head {
		return meter.Refuse(verify.OutcomeConflict, "no other admin has confirmed these events")
	}
	if why := r.SecondObstacle(v, ev.Agent); why != "" {
		return meter.Refuse(verify.OutcomeUnauthorized, why)
	}
	r.State, r.By, r.Second = Confirmed, r.First.Admin, ev.Agent
	r.Confirmation = r.First.Confirmation
	// The first admin's confirmation can have expired days ago.
	c := ledger.Confirmation{
		Human: r.By, Index: r.Confirmation, Events: []nhi.Digest{b.Head}, Expires: at + int64(RunLife),
		Requested: true, Chained: true, Second: r.Second,
	}
	d := r.save(v, timerEnd, c.Expires)
	d.Writes = append(d.Writes, c.Write())
	return d
}

// Of returns the running request to which a confirmed event belongs, or nil.
func Of(v ledger.View, ev *ledger.Event) *Request {
	if !ev.Confirmed {
		return nil
	}
	index, _ := nhi.ConfirmationIndex(ev.Gateway.Token)
	for _, r := range AllRunning(v) {
		if r.Confirmation == index {
			return r
		}
	}
	return nil
}
