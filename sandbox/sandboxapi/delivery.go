package sandboxapi

import (
	"cmp"
	"context"
	"fmt"

	"github.com/creto-systems/creto/access/names"
	"github.com/creto-systems/creto/billing/unresolved"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/registry"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	"github.com/creto-systems/creto/sandbox"
	"github.com/creto-systems/creto/sandbox/kind"
)

// BeginRun adds the ledger's facts, and relays the call.
func (s *Service) BeginRun(ctx context.Context, req *cretov1.BeginRunRequest) (_ *cretov1.BeginRunResponse, err error) {
	if req.Facts, err = s.runFacts(ctx, req, false); err != nil {
		return nil, err
	}
	return relay(ctx, s, "BeginRun", req, new(cretov1.BeginRunResponse))
}

// FinishRun adds the ledger's facts, and relays the call.
func (s *Service) FinishRun(ctx context.Context, req *cretov1.FinishRunRequest) (_ *cretov1.FinishRunResponse, err error) {
	if req.Facts, err = s.runFacts(ctx, req, true); err != nil {
		return nil, err
	}
	return relay(ctx, s, "FinishRun", req, new(cretov1.FinishRunResponse))
}

// FailRun relays the call.
func (s *Service) FailRun(ctx context.Context, req *cretov1.FailRunRequest) (*cretov1.FailRunResponse, error) {
	return relay(ctx, s, "FailRun", req, new(cretov1.FailRunResponse))
}

// unidentified stands for the requester of a run if the ledger does not know them.
const unidentified = "unidentified starter"

// runFacts describes one of the caller's runs. After the work has finished, the cost also has the
// unresolved calls.
func (s *Service) runFacts(ctx context.Context, req processRequest, finished bool) (*cretov1.RunFacts, error) {
	c, err := s.caller(ctx, req.GetTenant(), kind.Create)
	if err != nil {
		return nil, err
	}
	facts := new(cretov1.RunFacts)
	var person nhi.ID
	err = s.read(ctx, c.tenant, current, func(st *state) error {
		i, err := c.running(st, req.GetClaim())
		if err != nil {
			return err
		}
		identities := ledger.RegistryView(st)
		var root nhi.ID
		if chain, err := registry.ResolveChain(identities, i.Link, st.NextIndex()); err == nil {
			root = chain.Root
		}
		person = requester(registry.TokenProvenance(identities, i.Session.Token), root)
		described, err := sandbox.Describe(st.snap, st.Tenant(), i, false)
		facts.Cost = described.GetSession().GetRun().GetCost()
		if finished {
			facts.Cost = unresolved.Qualify(facts.Cost, st.openCalls().Unresolved(i.Claim, true).String())
		}
		return err
	})
	if err != nil {
		return nil, err
	}
	if console := s.cfg.Approvals.ConsoleURL; console != "" {
		facts.Url = fmt.Sprintf("%st/%s/sandboxes/%d", console, c.tenant, req.GetClaim())
	}
	if person.IsZero() {
		facts.Person = unidentified
		return facts, nil
	}
	roster, err := s.cfg.Approvals.Roster(ctx, c.tenant)
	facts.Person = cmp.Or(nameOf(roster, person), person.String())
	return facts, err
}

// requester returns who started a run's CI job, or else the root of its delegation. It returns zero for
// a workload's run without exactly one starter, because the workload's owner has not asked for it.
func requester(token registry.Provenance, root nhi.ID) nhi.ID {
	switch {
	case len(token.Starters) == 1:
		return token.Starters[0]
	case token.Job != 0 || token.Workload || token.Binding:
		return nhi.ID{}
	}
	return root
}

func nameOf(roster names.Roster, id nhi.ID) string {
	if i := len(roster.ByID) - len(roster.After(id)) - 1; i >= 0 && roster.ByID[i].ID == id {
		return roster.ByID[i].Name
	}
	return ""
}
