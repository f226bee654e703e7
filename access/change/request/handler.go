package request

import (
	"encoding/binary"
	"fmt"
	"slices"
	"time"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/meter"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/authz/roles"
	"github.com/creto-systems/creto/nhi/canon"
	"github.com/creto-systems/creto/nhi/registry"
	"github.com/creto-systems/creto/oversight/kind"
)

// Limits of requests. Changing one requires a new feature level.
const (
	// MaxLifetime is how long a proposer's request can wait, and how long any can wait for a second admin.
	MaxLifetime = 7 * 24 * time.Hour
	// MaxWaiting is how many requests of one sender can wait.
	MaxWaiting = 20

	kept = 30 * 24 * time.Hour // a request's row, after its end

	timerEnd    = "change.end"    // Ref is the row's key
	timerDelete = "change.delete" // Ref is the row's key
)

// Announce returns the writes that tell the admins that a request waits for one of them.
type Announce func(v ledger.View, r *Request, at int64) []ledger.Write

// Kinds returns the event kinds of this package.
func Kinds(announce Announce) (kinds []ledger.Kind) {
	for _, name := range []string{KindSettings, KindRequest, KindAccept, KindClose, KindChunk, KindPart, KindSecond} {
		k := ledger.Kind{
			Name: name, Since: level.ChangeRequests, Handler: handler{announce}, InApply: true, DiscardRefused: true,
			Nodes: name == KindRequest || name == KindClose || name == KindChunk,
			Check: func(ev *nhi.Event) error {
				_, err := decode(ev)
				return err
			},
		}
		switch name {
		case KindRequest:
			k.Transient, k.LargeAddendum = true, planOf
		case KindChunk:
			k.Since, k.Transient, k.LargeAddendum = level.LargeChanges, true, chunkOf
		case KindPart:
			k.Since = level.LargeChanges
		case KindSecond:
			k.Since = level.TwoAdmins
		}
		kinds = append(kinds, k)
	}
	return kinds
}

func planOf(ev *nhi.Event) nhi.Digest {
	var b Body
	_ = canon.Unmarshal(ev.Body, &b) // Check reports a malformed body
	return b.Plan
}

type handler struct{ announce Announce }

func (handler) Name() string { return "change" }

func (handler) Tables() []ledger.Table { return []ledger.Table{table, ledger.TableConfirmation} }

func (h handler) Decide(v ledger.View, ev *ledger.Event, at ledger.Stamp) ledger.Decision {
	decoded, err := decode(ev.Event)
	if err != nil || aboveLevel(v, decoded) {
		return meter.Refuse(verify.OutcomeInvalid, "the body is invalid")
	}
	switch b := decoded.(type) {
	case *SettingsBody:
		return setSettings(v, ev, b)
	case *AcceptBody:
		return h.accept(v, ev, at.Time, b)
	case *SecondBody:
		return second(v, ev, at.Time, b)
	case *PartBody:
		return startPart(v, ev, at.Time, b)
	}
	if !ev.SignerSystem || ev.Signer.Role != registry.RoleVoter {
		return meter.Refuse(verify.OutcomeUnauthorized, "only a server can record a change request")
	}
	switch b := decoded.(type) {
	case *Body:
		return h.open(v, at.Time, b)
	case *ChunkBody:
		return addChunk(v, b)
	}
	return closeRequest(v, at.Time, decoded.(*CloseBody))
}

// aboveLevel reports whether a body has a field that the active feature level lacks.
func aboveLevel(v ledger.View, decoded body) bool {
	switch b := decoded.(type) {
	case *CloseBody:
		return b.hasSteps() && v.Active() < level.Unobserved
	case *Body:
		return b.Billing && v.Active() < level.BillingLogins
	}
	return false
}

// OnlyRemovesProposers reports whether b allows nothing that old does not, and forbids no admin's request.
func (b *SettingsBody) OnlyRemovesProposers(old *SettingsBody) bool {
	return b.Enabled && old.Enabled && !slices.ContainsFunc(b.Proposers, func(id nhi.ID) bool { return !slices.Contains(old.Proposers, id) })
}

// setSettings lets one admin add nobody, because a passkey signs whatever a node asks for.
func setSettings(v ledger.View, ev *ledger.Event, b *SettingsBody) ledger.Decision {
	byAuthority := ev.Signer != nil && !ev.SignerSystem && ev.Signer.Type == registry.Authority
	removes := ledger.TwoAdmins(v) && ledger.ByTenantAdmin(v, ev) && b.OnlyRemovesProposers(Settings(v))
	if !byAuthority && !ledger.ByTwoAdmins(v, ev) && !removes {
		return meter.Refuse(verify.OutcomeUnauthorized, "only the tenant's authority can allow change requests or name proposers")
	}
	for _, id := range b.Proposers {
		if _, err := registry.ResolveIdentity(ledger.RegistryView(v), id, v.NextIndex()); err != nil {
			return meter.Refuse(verify.OutcomeNotFound, "the proposer "+id.String()+" is not registered")
		}
	}
	return ledger.Decision{Writes: []ledger.Write{{Table: table, Key: []byte{settingsPrefix}, Value: canon.MustMarshal(b)}}}
}

// Obstacle returns why a request can be neither sent nor confirmed now, or "".
func Obstacle(v ledger.View, b *Body) string {
	sender, err := registry.ResolveIdentity(ledger.RegistryView(v), b.Sender, v.NextIndex())
	switch {
	case !Settings(v).Enabled:
		return "this tenant does not allow change requests; an operator allows them by running `creto setup`, or `creto tenant set --change-requests`"
	case !ledger.DelegatedAdmin(v):
		return "this tenant's admins cannot confirm changes until its authority has run `creto tenant set --delegated-admin`"
	case err != nil || sender.Status != registry.Active:
		return "the sender is suspended or revoked"
	case b.Proposed && !IsProposer(v, b.Sender):
		return "the sender is not a proposer"
	case b.Billing && !ledger.RolesOf(v, sender).Has(roles.Billing):
		return "the sender does not have the billing role"
	case !b.Proposed && !b.Billing && !IsActiveAdmin(v, b.Sender):
		return "the sender is not a tenant admin"
	}
	return ""
}

// IsActiveAdmin reports whether an identity is a tenant admin, and neither suspended nor revoked.
func IsActiveAdmin(v ledger.View, id nhi.ID) bool {
	who, err := registry.ResolveIdentity(ledger.RegistryView(v), id, v.NextIndex())
	return err == nil && who.Status == registry.Active && ledger.RolesOf(v, who).Has(roles.TenantAdmin)
}

func (h handler) open(v ledger.View, at int64, b *Body) ledger.Decision {
	if why := Obstacle(v, b); why != "" {
		return meter.Refuse(verify.OutcomeUnauthorized, why)
	}
	waiting := 0
	for _, other := range AllWaiting(v) {
		if other.Body.Sender == b.Sender {
			waiting++
		}
	}
	if waiting >= MaxWaiting {
		return meter.Refuse(verify.OutcomeLimit, fmt.Sprintf("%d of your change requests are waiting; an admin can confirm or reject them in the console", waiting))
	}
	r := &Request{ID: v.NextIndex(), Body: *b, Created: at, State: Waiting}
	r.Body.Expires = max(at, min(b.Expires, at+int64(MaxLifetime)))
	d := r.save(v, timerEnd, r.Body.Expires)
	if b.Proposed {
		d.Writes = append(d.Writes, h.announce(v, r, at)...)
	}
	return d
}

// confirmable returns a request that the event's signer could confirm now, or the refusal.
func confirmable(v ledger.View, ev *ledger.Event, at int64, id uint64) (*Request, *ledger.Decision) {
	r := Get(v, id)
	if !mayConfirm(v, ev, r) {
		return nil, new(notAnAdmin())
	}
	switch {
	case r == nil:
		return nil, new(notFound())
	case r.State != Waiting:
		return r, new(meter.Refuse(verify.OutcomeConflict, "the change request is already "+string(r.State)))
	case at >= r.Body.Expires:
		return r, new(meter.Refuse(verify.OutcomeConflict, "the change request has expired"))
	case ev.Kind == KindAccept && !r.Body.Proposed && ev.Agent != r.Body.Sender:
		return r, new(meter.Refuse(verify.OutcomeConflict, "only the admin who sent this change request can confirm it"))
	}
	if why := Obstacle(v, &r.Body); why != "" {
		return r, new(meter.Refuse(verify.OutcomeConflict, why))
	}
	return r, nil
}

// mayConfirm reports whether an event has the passkey of an admin, or of the sender of a billing
// request. r can be nil.
func mayConfirm(v ledger.View, ev *ledger.Event, r *Request) bool {
	return ev.Confirmed && (ledger.ByTenantAdmin(v, ev) || r != nil && r.IsBillingOf(ev.Agent))
}

func notAnAdmin() ledger.Decision {
	return meter.Refuse(verify.OutcomeUnauthorized, "only a tenant admin's passkey can confirm a change request")
}

func notFound() ledger.Decision {
	return meter.Refuse(verify.OutcomeNotFound, "the change request does not exist")
}

func (h handler) accept(v ledger.View, ev *ledger.Event, at int64, b *AcceptBody) ledger.Decision {
	r, refused := confirmable(v, ev, at, b.Request)
	switch {
	case r != nil && r.Body.Sender != b.Sender:
		return notFound()
	case refused != nil:
		return *refused
	case r.First != nil:
		return meter.Refuse(verify.OutcomeConflict, "the change request already waits for a second admin")
	case r.Body.Billing && len(ev.Addenda) > 0:
		return meter.Refuse(verify.OutcomeUnauthorized, "the billing role does not count as the first of two admins")
	case v.Active() >= level.TwoAdmins && len(ev.Addenda) > 0:
		return h.awaitSecond(v, ev, at, r)
	}
	r.State, r.By = Confirmed, ev.Agent
	r.Confirmation, _ = nhi.ConfirmationIndex(ev.Gateway.Token)
	return r.save(v, timerEnd, at+int64(kind.ConfirmationLife))
}

// closeRequest leaves the erasure to the timer, which is the one way in which every request ends.
func closeRequest(v ledger.View, at int64, b *CloseBody) ledger.Decision {
	r := Get(v, b.Request)
	switch {
	case r == nil:
		return notFound()
	case b.State == Done && r.State != Confirmed, b.State != Done && r.State != Waiting:
		return meter.Refuse(verify.OutcomeConflict, "the change request is already "+string(r.State))
	case b.State == Rejected:
		r.By = b.By
	}
	r.Made = r.Progress(v)
	r.State, r.Closed = b.State, v.NextIndex()
	return r.save(v, timerEnd, at)
}

func (handler) Expire(v ledger.View, t ledger.Timer, at ledger.Stamp) ledger.Decision {
	if t.Name == timerDelete {
		return ledger.Decision{Writes: []ledger.Write{{Table: table, Key: t.Ref, Delete: true}}}
	}
	r := Get(v, binary.BigEndian.Uint64(t.Ref[1:]))
	switch r.State {
	case Waiting:
		r.State, r.Closed = Expired, v.NextIndex()
	case Confirmed:
		r.Made = r.Progress(v)
		r.State, r.Closed = Done, v.NextIndex()
	}
	erased := []uint64{r.ID}
	for _, chunk := range r.Chunks {
		erased = append(erased, chunk.Index)
	}
	r.Chunks = nil
	d := r.save(v, timerDelete, at.Time+int64(kept))
	d.Leaves = []ledger.SystemLeaf{{Kind: KindEnded, Agent: r.Body.Sender, Body: canon.MustMarshal(CloseBody{Request: r.ID, State: r.State})}}
	d.EraseAddenda = erased
	if !r.Second.IsZero() { // its own timer can have fired before the second admin renewed it
		row := (&ledger.Confirmation{Human: r.By, Index: r.Confirmation}).Write()
		d.Writes = append(d.Writes, ledger.Write{Table: row.Table, Key: row.Key, Delete: true})
	}
	return d
}
