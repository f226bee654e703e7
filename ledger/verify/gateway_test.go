package verify_test

import (
	"strings"
	"testing"

	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/ledger/verify/verifytest"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/canon"
)

// The fixture's agent plays the gateway and signs for another identity.
func TestEventProofSignedByGateway(t *testing.T) {
	const human, service = 1, 3
	for _, c := range []struct {
		name, kind string
		ownerType  uint64 // 0 registers the key by a rotation
		system     bool
		edit       func(*verify.Leaf)
		noToken    bool
		valid      bool
	}{
		{name: "reserve", kind: "inference.reserve", ownerType: service, valid: true},
		{name: "flagged settle", kind: "inference.settle", ownerType: service, valid: true, edit: func(l *verify.Leaf) { l.Outcome.Code = verify.OutcomeAcceptedFlagged }},
		{name: "rotated key", kind: "inference.settle", valid: true},
		{name: "usage by a node", kind: "usage", ownerType: 4, system: true, valid: true},
		{name: "usage by a service", kind: "usage", ownerType: service},
		{name: "usage by a rotated key", kind: "usage"},
		{name: "refused usage by a service", kind: "usage", ownerType: service, edit: func(l *verify.Leaf) { l.Outcome.Code = verify.OutcomeUnauthorized }},
		{name: "resolve by a service", kind: "inference.resolve", ownerType: service},
		{name: "reserve by a human", kind: "inference.reserve", ownerType: human},
		{name: "reserve by a node", kind: "inference.reserve", ownerType: 4, system: true},
		{name: "reserve without a token", kind: "inference.reserve", ownerType: service, noToken: true},
		{name: "reserve as the agent itself", kind: "inference.reserve", ownerType: service, edit: func(l *verify.Leaf) { l.Assurance = verify.AssuranceSelf }},
	} {
		t.Run(c.name, func(t *testing.T) {
			l := must[*verifytest.Ledger](t)(verifytest.New("gateway", 1))
			f := &fixture{Ledger: l, agent: must[*verifytest.Agent](t)(l.NewAgent()), one: l.AddTenant()}
			tenant, holder, key := f.one, l.NewID(), f.agent.Key.Public().Bytes()
			if c.system {
				f.one = l.Tenants[0]
			}
			if c.ownerType == 0 {
				f.appendSigned(t, "identity.rotate", canon.MustMarshal(map[int]any{1: f.agent.ID[:], 2: 1, 3: key}), nil)
			} else {
				f.appendSigned(t, "identity.register", canon.MustMarshal(map[int]any{1: f.agent.ID[:], 2: c.ownerType, 3: 1, 4: key}), nil)
			}
			keyLog := f.one
			f.one = tenant
			var token nhi.Digest
			f.appendEdited(t, c.kind, emptyBody, func(e *nhi.Event) {
				if e.Agent = holder; !c.noToken {
					token = nhi.Digest{1}
					e.Gateway = &nhi.Gateway{Token: token, Intent: nhi.Digest{2}}
				}
			}, func(leaf *verify.Leaf) {
				if leaf.Assurance, leaf.Token = verify.AssuranceGateway, token; c.edit != nil {
					c.edit(leaf)
				}
			})
			check(t, l.Seal())
			p, reg := f.proof(t, tenant, len(tenant.Leaves)-1), f.proof(t, keyLog, 0)
			p.Register = &verify.Registration{Payload: reg.Payload, Leaf: reg.Leaf, Path: reg.Path}
			if c.system {
				p.Register.Head, p.Register.HeadPath = reg.Head, reg.HeadPath
			}
			r, err := verify.VerifyEventProof(encode(t, p), must[*verify.Trust](t)(verify.ParseTrust(l.Trust())), verify.Options{})
			if !c.valid {
				wantFailure(t, r, err, verify.StepRegistration, verify.ClassTampering, verify.ExitInclusion)
				return
			}
			check(t, err)
			if c.system {
				return
			}
			if k := r.Keys[0]; k.Role != verify.RoleGateway || k.Name != f.agent.ID.String() || !strings.Contains(r.Statement[0], "for a token of agent "+holder.String()) {
				t.Errorf("got key %+v and statement %q, want the gateway as signer for the agent", k, r.Statement[0])
			}
		})
	}
}
