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
			exists, err := r.recordPerson(c.identity)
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

// recordPerson creates a person again who first signed in after the backup, so that they can be stopped.
// Their next sign-in would otherwise create a new identity.
func (r *tenantReader) recordPerson(human nhi.ID) (exists bool, _ error) {
	rules := signin.Rules(r.view)
	for _, l := range r.later {
		v, err := l.snap.View(l.tenant)
		if err != nil {
			return false, err
		}
		who, err := registry.ResolveIdentity(ledger.RegistryView(v), human, v.NextIndex())
		entry := people.Get(v, human)
		if err != nil || entry.Subject == (nhi.Digest{}) {
			continue
		}
		b := access.PersonBody{Human: human, Subject: entry.Subject, Rule: signin.GetPerson(v, human).Rule, Groups: entry.ClaimedGroups}
		if rules.Find(b.Rule) == nil && len(rules.Rules) > 0 {
			b.Rule = rules.Rules[0].Group // the ledger needs one, and a sign-in replaces it
		}
		e := restorelog.Event{Event: nhi.Event{Kind: access.Person, Body: canon.MustMarshal(&b)}}
		if first, err := l.snap.Events(l.tenant.Slot)(who.Registered); err == nil && first.Leaf.Kind == access.Person {
			e.Addenda = l.addendaOf(&segment.Event{Leaf: first.Leaf}) // their name
		}
		return r.record(e)
	}
	return false, nil
}
