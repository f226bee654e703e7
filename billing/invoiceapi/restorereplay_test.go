package invoiceapi

import (
	"context"
	"crypto/sha256"
	"fmt"
	"testing"
	"time"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/ledgertest"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/meter/dimension"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/meter/usageapi"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/registry"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

func TestReplayOfASenderThatIsCreatedAgain(t *testing.T) {
	for _, restores := range []int{1, 2} {
		t.Run(fmt.Sprint(restores, " restores"), func(t *testing.T) {
			d := newDisaster(t)
			globex := d.addCustomer("globex")
			backup := d.backup()
			events := func(name string) []ledgertest.Signed {
				by, team := d.Register(name, registry.Service), d.addAccount(name+"'s team", d.acme)
				return []ledgertest.Signed{d.event(by, "a", d.acme, 1), d.event(by, "b", team, 2), d.external(by, "c", "acme", 4)}
			}
			d.send(events("first")...)
			for range restores {
				d.uploadWithoutAddenda()
				clear(d.survived[:len(d.survived)-1])
				wantAllRecorded(t, d.restore(backup))
			}
			replay := events("second")
			d.Submit(append(replay, d.event(replay[0].By, "new", d.acme, 8))...)

			// These only have the same ID.
			d.send(d.event(d.shop, "a", d.acme, 1), d.event(d.Register("other amount", registry.Service), "a", d.acme, 16))
			d.send(d.event(d.Register("other account", registry.Service), "a", globex, 1))
			d.bill(d.acme, january, "128.00")
			d.bill(globex, january, "4.00")
		})
	}
}

// tokenSender returns a function that sends usage of a new agent through the usage API.
func (d *disaster) tokenSender(name string) func(id string, n uint64, at int64) *cretov1.Result {
	agent, account := d.Register(name, registry.Agent), d.addAccount(name+"'s account", d.acme)
	token := &registry.Token{ID: sha256.Sum256([]byte(name)), Agent: agent.ID, Link: d.Delegate(nil, d.clerk, agent, nil).ID, Account: account}
	d.do(registry.KindTokenCreate, &registry.TokenCreateBody{
		Token: token.ID, Agent: token.Agent, Link: token.Link, Account: account, Actions: []string{kind.Usage}, Expires: d.Now + int64(time.Hour),
	})
	api := &usageapi.Service{
		LedgerID: d.LedgerID, Now: func() int64 { return d.Now },
		Token:    func(context.Context, nhi.ID) (*registry.Token, error) { return token, nil },
		Splitter: func(context.Context, nhi.ID, nhi.LinkID) *dimension.Splitter { return new(dimension.Splitter) },
		View: func(_ context.Context, tenant nhi.ID, _ cretov1.Consistency, fn func(ledger.View, *cretov1.ReadInfo) error) (err error) {
			d.WithView(tenant, func(v ledger.View) { err = fn(v, nil) })
			return err
		},
		Commit: func(_ context.Context, _ nhi.ID, _ *registry.Token, payloads [][]byte, _ [][]nhi.Addendum) (*cretov1.SubmitResponse, error) {
			index := d.send(ledgertest.Signed{Event: must(nhi.DecodeEvent(payloads[0]))(d.t), By: d.Node})
			return &cretov1.SubmitResponse{Results: []*cretov1.Result{{State: cretov1.Result_STATE_SEQUENCED, Index: index}}}, nil
		},
	}
	return func(id string, n uint64, at int64) *cretov1.Result {
		usage := &cretov1.Usage{Id: id, TimeNs: at, Quantities: []*cretov1.Quantity{{Meter: "tokens", N: n}}}
		return must(api.Record(d.t.Context(), &cretov1.RecordRequest{Tenant: d.Tenant[:], Usage: []*cretov1.Usage{usage}}))(d.t).GetResults()[0]
	}
}

func TestReplayWithTheTokenOfASenderThatIsCreatedAgain(t *testing.T) {
	d := newDisaster(t)
	d.activate("id: standard\ncurrency: EUR\neffective: 2026-01-01\ncharges:\n  - {id: tokens, meter: tokens, tiers: [{price: 1}]}\n")
	backup, at := d.backup(), d.Now
	send := d.tokenSender("first")
	send("a", 1, 0)
	send("b", 10, at)
	send("c", 100, at)
	d.uploadWithoutAddenda()
	wantAllRecorded(t, d.restore(backup))

	send = d.tokenSender("second")
	for _, r := range []*cretov1.Result{send("a", 1, 0), send("b", 10, at)} {
		if r.GetState() != cretov1.Result_STATE_DUPLICATE || r.GetOutcome() != verify.OutcomeAccepted.String() || d.Stored(r.GetIndex()).Leaf.Kind != kind.Usage {
			t.Errorf("got %v for a replay, want an accepted duplicate", r)
		}
	}
	send("another ID", 1, 0)
	send("c", 100, d.Now) // another time
	d.bill(d.acme, january, "212.00")
}
