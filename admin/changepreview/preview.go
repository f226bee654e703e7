// Package changepreview finds what the events of a change request would do. It runs the ledger's own
// handlers and the control record's counter on a copy of the state in memory, so it has no rules of
// its own about what weakens the control.
package changepreview

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/creto-systems/creto/access/change"
	"github.com/creto-systems/creto/access/people"
	"github.com/creto-systems/creto/access/upstream"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/refusal"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/meter"
	meterkind "github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/registry"
	"github.com/creto-systems/creto/oversight/control"
	"github.com/creto-systems/creto/oversight/control/counter"
	"github.com/creto-systems/creto/oversight/kind"
	"github.com/creto-systems/creto/oversight/restorereview"
)

// Config says how to preview events.
type Config struct {
	View  ledger.View
	Kind  func(name string) (ledger.Kind, bool) // as ledger.Log.Kind
	Name  func(nhi.ID) string                   // of an identity or an account, also of a new one
	Admin nhi.ID                                // who would confirm
	Now   int64                                 // Unix nanoseconds
}

// Effects is what events would do if they were confirmed now.
type Effects struct {
	Changes   []control.Change // the entries that the control record would get
	Workloads []string         // the names of those that would stop
	Agents    []nhi.ID         // the other agents and services that would stop
	Blocked   []Blocked        // by a limit; none of the above
	Refusals  []Refusal        // the effects of those events are not included
	// LeavesOneAdmin means that no two admins could then confirm a protected change.
	LeavesOneAdmin bool
}

// Refusal says why the ledger would refuse an event.
type Refusal struct {
	Position int // in the request, from 0
	Reason   string
}

// accessKinds start the names of the kinds that decide who can act, and under which supervision.
var accessKinds = []string{"access.", "admin.role.", "delegation.", "identity.", "team.", "workload.", meterkind.Account, kind.Stop, restorereview.KindReview}

func changesAccess(name string) bool {
	return name != registry.KindErase && slices.ContainsFunc(accessKinds, func(prefix string) bool { return strings.HasPrefix(name, prefix) })
}

// preparingKinds change nobody's access, but a later event can depend on them. For example, a sign-in
// rule needs an account with a budget.
var preparingKinds = []string{meterkind.Account, meterkind.MeterDefine, meterkind.Set, registry.KindGuard, registry.KindRegister}

// preview is the state of one run.
type preview struct {
	Config
	Effects
	after  *overlay
	signer *registry.Identity
	record *record
	// revokes is set once an event may have stopped an agent.
	revokes bool

	meter *meter.Meter
	// exhausted caches exhaustedLimit. It is nil unless an event may have exhausted a limit.
	exhausted map[nhi.ID]*meter.Counter
}

// Run previews events. Except for providers and MCP servers, it runs no handler after the last event
// that changes access or may exhaust a limit, and none for usage or billing. If it fails, or ctx ends,
// it also returns the effects that it has found until then.
func Run(ctx context.Context, cfg Config, events []change.Event) (Effects, error) {
	p := &preview{Config: cfg, after: newOverlay(cfg.View), record: &record{name: cfg.Name}, meter: meter.New()}
	err := p.run(ctx, events)
	return p.Effects, err
}

func (p *preview) run(ctx context.Context, events []change.Event) (err error) {
	p.signer, err = registry.ResolveIdentity(ledger.RegistryView(p.View), p.Admin, p.View.NextIndex())
	if err != nil {
		return fmt.Errorf("find the admin: %w", err)
	}
	last, err := p.lastTightLimit(ctx, events) // the last event that needs its handler
	if err != nil {
		return err
	}
	if last >= 0 || slices.ContainsFunc(events, movesSpend) {
		p.exhausted = make(map[nhi.ID]*meter.Counter)
	}
	for i, e := range events {
		if changesAccess(e.Kind) && !slices.Contains(preparingKinds, e.Kind) {
			last = max(last, i)
		}
	}
	if last >= 0 || slices.ContainsFunc(events, func(e change.Event) bool { return counter.IsSetting(e.Kind) }) {
		p.record.readStates(p.View, p.after, p.Now)
	}
	for i, e := range events {
		decide := i <= last && (changesAccess(e.Kind) || slices.Contains(preparingKinds, e.Kind))
		decide = decide || e.Kind == upstream.KindSet || e.Kind == upstream.KindRemove // the marks of later steps depend on them
		if !decide && !control.IsConfiguration(e.Kind) && !counter.IsSetting(e.Kind) {
			continue
		}
		if err := ctx.Err(); err != nil {
			return err
		}
		if err := p.apply(i, e, decide); err != nil {
			return fmt.Errorf("step %d: %w", i+1, err)
		}
	}
	if last < 0 {
		return nil
	}
	p.LeavesOneAdmin = ledger.TwoAdmins(p.View) && people.HasPair(p.View, people.Confirmers(p.View)) &&
		!people.HasPair(p.after, people.Confirmers(p.after))
	return p.findStops(ctx)
}

// apply counts an event as the control record would. With decide, it runs the event's handler first.
func (p *preview) apply(position int, e change.Event, decide bool) error {
	ev, err := p.confirmed(e)
	if err != nil {
		return err
	}
	effect := ledger.Effect{Event: ev, Time: p.Now}
	effect.Leaf = &verify.Leaf{Index: p.after.NextIndex(), Time: p.Now, Kind: e.Kind, Agent: p.Admin, Payload: ev.PayloadDigest}
	if decide {
		k, known := p.Kind(e.Kind)
		if !known {
			return fmt.Errorf("unknown kind %s", e.Kind)
		}
		d := k.Handler.Decide(p.after, ev, ledger.Stamp{Time: p.Now})
		if why := refusal.Decode(e.Kind, d.Outcome, d.Detail); why != nil {
			p.Refusals = append(p.Refusals, Refusal{position, why.Text()})
			return nil
		}
		p.after.write(d.Writes)
		effect.Writes = d.Writes
		effect.Detail = d.Detail
		p.revokes = p.revokes || d.Bump&ledger.BumpRevocation != 0 || e.Kind == kind.Stop || e.Kind == meterkind.CloseAccount
	}
	p.after.events++
	links := counter.Count(p.after, effect)
	p.after.write(links)
	c, err := p.record.describe(p.View, links, ev.Payload)
	if c.Text != "" {
		p.Changes = append(p.Changes, c)
	}
	return err
}

// confirmed returns an event as its handler gets it after the admin's confirmation.
func (p *preview) confirmed(e change.Event) (*ledger.Event, error) {
	ev := &nhi.Event{
		V: 1, LedgerID: p.View.LedgerID(), Tenant: p.View.Tenant().ID, ID: [16]byte{1}, Kind: e.Kind, Agent: p.Admin, Account: e.Account, Body: e.Body,
		ClientTime: p.Now, // after a restore, the ledger refuses an event from before it
	}
	for _, a := range e.Addenda {
		ev.Addenda = append(ev.Addenda, nhi.AddendumDigest(a))
	}
	ev.Gateway = &nhi.Gateway{Token: nhi.ConfirmationToken(p.View.NextIndex()), Intent: ev.ConfirmationDigest()}
	payload, err := ev.Encode()
	return &ledger.Event{Event: ev, Payload: payload, PayloadDigest: nhi.PayloadDigest(payload), Signer: p.signer, Confirmed: true}, err
}
