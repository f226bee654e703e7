package sandboxapi

import (
	"cmp"
	"context"
	"fmt"

	"google.golang.org/grpc/codes"

	"github.com/creto-systems/creto/internal/names"
	"github.com/creto-systems/creto/internal/unresolved"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/level"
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

// runFacts describes one of the caller's runs. Its person is who started its CI job, or else the one
// for whom its agent acts. After the work has finished, the cost also has the unresolved calls.
func (s *Service) runFacts(ctx context.Context, req processRequest, finished bool) (*cretov1.RunFacts, error) {
	c, err := s.caller(ctx, req.GetTenant(), kind.Create)
	if err != nil {
		return nil, err
	}
	facts := new(cretov1.RunFacts)
	var person nhi.ID
	err = s.read(ctx, c.tenant, current, func(st *state) error {
		if st.Active() < level.RunDelivery {
			return failure(codes.FailedPrecondition, "feature_level",
				"tasks and pull requests require feature level %d; upgrade all nodes, then run creto cluster finalize", level.RunDelivery)
		}
		i, err := c.running(st, req.GetClaim())
		if err != nil {
			return err
		}
		identities := ledger.RegistryView(st)
		person = i.Agent
		if starters := registry.TokenProvenance(identities, i.Session.Token).Starters; len(starters) == 1 {
			person = starters[0]
		} else if chain, err := registry.ResolveChain(identities, i.Link, st.NextIndex()); err == nil {
			person = chain.Root
		}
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
	roster, err := s.cfg.Approvals.Roster(ctx, c.tenant)
	facts.Person = cmp.Or(nameOf(roster, person), person.String())
	return facts, err
}

func nameOf(roster names.Roster, id nhi.ID) string {
	if i := len(roster.ByID) - len(roster.After(id)) - 1; i >= 0 && roster.ByID[i].ID == id {
		return roster.ByID[i].Name
	}
	return ""
}
