package lostevents

import (
	access "github.com/creto-systems/creto/access/kind"
	"github.com/creto-systems/creto/access/people"
	"github.com/creto-systems/creto/access/signin"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/restorelog"
	"github.com/creto-systems/creto/ledger/segment"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/canon"
	"github.com/creto-systems/creto/nhi/registry"
)

// repeatStops records the stops of some changes, and updates what each leaves to the review.
func (r *tenantReader) repeatStops(changes []change) error {
	for i := range changes {
		c := &changes[i]
		if c.stop == nil {
			continue
		}
		if c.isNewer {
			exists, err := r.recordSignIn(c.identity)
			if err != nil {
				return err
			}
			if !exists {
				c.Repeat = nil
				continue
			}
		}
		accepted, err := r.record(restorelog.Event{Event: nhi.Event{Kind: c.stop.Kind, Account: c.stop.Account, Body: c.stop.Body}, AsAuthority: true})
		if err != nil {
			return err
		}
		if accepted {
			c.settleStop()
		}
	}
	return nil
}

func (r *tenantReader) record(e restorelog.Event) (accepted bool, _ error) {
	results, err := r.cfg.Log.Record(r.main.tenant, e)
	return err == nil && isAccepted(&results[0]), err
}

// recordSignIn creates a person or a personal agent again that is newer than the backup, so that it can
// be stopped. The person's next sign-in would otherwise create a new one.
func (r *tenantReader) recordSignIn(id nhi.ID) (exists bool, _ error) {
	if r.recorder.Has(id) || r.signIns[id] {
		return true, nil
	}
	for _, l := range r.later {
		v, err := l.snap.View(l.tenant)
		if err != nil {
			return false, err
		}
		who, err := registry.ResolveIdentity(ledger.RegistryView(v), id, v.NextIndex())
		if err != nil {
			continue
		}
		stored, err := l.snap.Events(l.tenant.Slot)(who.Registered)
		if err != nil {
			continue
		}
		first := &segment.Event{Leaf: stored.Leaf, Payload: stored.Payload}
		var body access.Body = r.personOf(v, id)
		if first.Leaf.Kind == access.Agent {
			agent := new(access.AgentBody)
			if encoded, err := bodyOf(first); err != nil || canon.Unmarshal(encoded, agent) != nil {
				continue
			}
			if exists, err := r.recordSignIn(agent.Human); !exists {
				return false, err
			}
			body = agent
		}
		if body.Check() != nil { // no sign-in leads to it
			continue
		}
		e := restorelog.Event{Event: nhi.Event{Kind: body.Kind(), Body: canon.MustMarshal(body)}}
		if first.Leaf.Kind == body.Kind() {
			e.Addenda = l.addendaOf(first) // its name
		}
		r.signIns[id], err = r.record(e)
		return r.signIns[id], err
	}
	return false, nil
}

// personOf returns the sign-in of a person in a later state.
func (r *tenantReader) personOf(later ledger.View, human nhi.ID) *access.PersonBody {
	entry, rules := people.Get(later, human), signin.Rules(r.view)
	b := &access.PersonBody{Human: human, Subject: entry.Subject, Rule: signin.GetPerson(later, human).Rule, Groups: entry.ClaimedGroups}
	if rules.Find(b.Rule) == nil && len(rules.Rules) > 0 {
		b.Rule = rules.Rules[0].Group // the ledger needs one, and a sign-in replaces it
	}
	return b
}
