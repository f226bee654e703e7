package domains

import (
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/meter/cost"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/sandbox"
	sandboxkind "github.com/creto-systems/creto/sandbox/kind"
)

// CostOptions returns what cost queries need from the server.
func (d *Domains) CostOptions() cost.Options {
	return cost.Options{Books: d.Books, Spenders: map[string]func(ledger.View, *nhi.Event) (nhi.ID, nhi.LinkID, bool){
		sandboxkind.Usage: func(v ledger.View, ev *nhi.Event) (agent nhi.ID, link nhi.LinkID, ok bool) {
			if run, _, ok := sandboxUsage(v, ev); ok {
				return run.Agent, run.Link, true
			}
			return agent, link, false
		},
	}}
}

// sandboxUsage returns the body of a sandbox.usage event and the run that it is about.
func sandboxUsage(v ledger.View, ev *nhi.Event) (*sandbox.Info, *sandboxkind.UsageBody, bool) {
	b, err := sandboxkind.DecodeUsageBody(ev.Body)
	if err != nil {
		return nil, nil, false
	}
	run, ok := sandbox.Get(v, b.Claim)
	return run, b, ok
}
