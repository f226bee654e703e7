package workloadapi

import (
	"context"
	"crypto/rand"
	"crypto/sha256"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/creto-systems/creto/access/accessapi"
	"github.com/creto-systems/creto/access/agents"
	"github.com/creto-systems/creto/access/authn"
	access "github.com/creto-systems/creto/access/kind"
	"github.com/creto-systems/creto/access/names"
	"github.com/creto-systems/creto/access/signin"
	"github.com/creto-systems/creto/access/workload"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/refusal"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/meter/money"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/canon"
	"github.com/creto-systems/creto/nhi/registry"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// subAgentStart is what the ledger's state says about a request for a sub-agent.
type subAgentStart struct {
	parent     *registry.Token
	body       access.SubAgentBody
	registered bool
	grant      accessapi.Grant
}

// StartSubAgent exchanges a workload's token for one of a sub-agent. Errors other than
// [*accessapi.Refusal] are temporary.
func (s *Service) StartSubAgent(ctx context.Context, tenant nhi.ID, parentToken string, sub accessapi.SubAgent) (*accessapi.Grant, error) {
	of, digest, ok := registry.ParseToken(parentToken)
	if !ok || of != tenant {
		return nil, errParentToken
	}
	var start *subAgentStart
	err := s.cfg.Read(ctx, tenant, func(state accessapi.State) (err error) {
		start, err = s.planSubAgent(state, digest, sub)
		return err
	})
	if err != nil {
		return nil, err
	}
	g := &start.grant
	if !start.registered {
		if err := s.submitForParent(ctx, start, names.NewAddendum(g.AgentName)); err != nil {
			return nil, err
		}
	}
	if g.Token, err = registry.NewToken(rand.Reader, tenant); err != nil {
		return nil, err
	}
	start.body.Token = sha256.Sum256([]byte(g.Token))
	return g, s.submitForParent(ctx, start)
}

var errParentToken = refuse("subject_token is not a valid token of this tenant")

func (s *Service) planSubAgent(state accessapi.State, token nhi.Digest, sub accessapi.SubAgent) (*subAgentStart, error) {
	identities, now := ledger.RegistryView(state.View), s.now(state)
	parent, err := registry.ResolveToken(identities, token, state.NextIndex())
	if err != nil {
		return nil, errParentToken
	}
	if validity, err := authn.ValidityOf(identities, parent, state.NextIndex(), now); err != nil || validity.Status != authn.Live {
		return nil, errParentToken
	}
	binding, refused := workload.BindingOf(state.View, parent)
	if refused != nil {
		return nil, refuse("%s", refused.Text)
	}
	chain, err := registry.ResolveChain(identities, parent.Link, state.NextIndex())
	if err != nil {
		return nil, errParentToken
	}
	link, err := subAgentLink(chain, sub)
	if err != nil {
		return nil, refuse("%v", err)
	}
	raw, err := link.Encode()
	if err != nil {
		return nil, refuse("invalid scope or too many levels of sub-agents: %v", err)
	}
	start := &subAgentStart{parent: parent, body: access.SubAgentBody{Name: binding.Body.Name, Agent: link.Subject, Link: raw}}
	start.grant = accessapi.Grant{
		Tenant: state.Tenant().ID, Agent: link.Subject, Account: parent.Account, Link: registry.LinkIDOf(raw),
		// The parent's name comes first, so that a workload cannot take a person's name.
		AgentName: state.Name(parent.Agent) + ":" + sub.Name, InferenceURL: signin.Rules(state.View).InferenceURL,
		Expires: time.Unix(0, parent.Until), Lifetime: time.Duration(parent.Until - now),
	}
	if who, err := registry.ResolveIdentity(identities, link.Subject, state.NextIndex()); err == nil && who.Status != registry.Active {
		return nil, refuse("the sub-agent %q is %s", sub.Name, who.Status)
	}
	switch _, err := registry.ResolveChain(identities, start.grant.Link, state.NextIndex()); {
	case err == nil:
		start.registered = true
	case !errors.Is(err, registry.CodeUnknownLink):
		return nil, refuse("the delegation of the sub-agent %q is not valid: %v", sub.Name, err)
	default:
		if refused := workload.CheckRoom(state.View, parent.Link); refused != nil {
			return nil, refuse("%s", refused.Text)
		}
	}
	return start, nil
}

// subAgentLink returns the delegation that a request describes. It has no random part, so starting a
// sub-agent again neither adds a delegation nor resets its budget.
func subAgentLink(parent *registry.Chain, sub accessapi.SubAgent) (*registry.Link, error) {
	if err := agents.CheckName(sub.Name); err != nil {
		return nil, err
	}
	if slices.ContainsFunc(sub.Scope, workload.IsSandboxAction) {
		return nil, errors.New("a sub-agent cannot use sandboxes; create them as its parent")
	}
	above := parent.Links[len(parent.Links)-1]
	id := sha256.Sum256(slices.Concat([]byte("creto/subagent/v1\x00"), parent.Holder[:], []byte(sub.Name)))
	link := registry.Child(above, parent.ID(), nhi.ID(id[:]), nhi.KeyID{}, [16]byte{})
	link.IssuerKey = nhi.KeyID{}
	link.Suite = nhi.SuiteMLDSA65Ed25519 // released decoders require one below the root
	link.Scopes = nil
	for _, action := range slices.Concat(sub.Scope, agents.ImpliedActions(sub.Scope)) {
		if !addAction(link, above, action) {
			return nil, fmt.Errorf("the parent's scope lacks %.80q, so its sub-agent cannot have it", action)
		}
	}
	if sub.Budget != "" {
		if err := addBudget(link, sub.Budget); err != nil {
			return nil, err
		}
	}
	link.Sort()
	return link, nil
}

// addAction gives a link an action on each resource on which the link above has it, if there is one.
func addAction(link, above *registry.Link, action string) (found bool) {
	for _, scope := range above.Scopes {
		if !(&registry.Token{Actions: scope.Actions}).Covers(action) {
			continue
		}
		found = true
		// Each scope must lie within one scope above, whose caps it inherits.
		i := slices.IndexFunc(link.Scopes, func(s registry.Scope) bool {
			return s.Resource == scope.Resource && !slices.ContainsFunc(s.Actions, func(a string) bool { return !slices.Contains(scope.Actions, a) })
		})
		if i < 0 {
			link.Scopes = append(link.Scopes, registry.Scope{Resource: scope.Resource, Actions: []string{action}})
		} else {
			link.Scopes[i].Actions = append(link.Scopes[i].Actions, action)
		}
	}
	return found
}

// addBudget replaces a budget of the same currency and period that the link has from its parent.
func addBudget(link *registry.Link, text string) error {
	q, err := money.ParseBudget(text)
	if err != nil {
		return err
	}
	if q.Period > kind.Total {
		return fmt.Errorf("invalid budget %.60q: the period must be hour, day, week, month or total", text)
	}
	budget := registry.Budget{Meter: q.Meter, Limit: q.Limit, Window: registry.Window(q.Period)}
	link.Budgets = slices.DeleteFunc(link.Budgets, func(b registry.Budget) bool { return b.Meter == budget.Meter && b.Window == budget.Window })
	link.Budgets = append(link.Budgets, budget)
	return nil
}

func (s *Service) submitForParent(ctx context.Context, start *subAgentStart, addenda ...nhi.Addendum) error {
	body, err := canon.Marshal(start.body)
	if err != nil {
		return err
	}
	r, err := s.cfg.SubmitForToken(ctx, start.grant.Tenant, start.parent, access.SubAgent, body, addenda)
	switch outcome := verify.OutcomeCode(r.GetOutcomeCode()); {
	case err != nil:
		return err
	case r.GetState() != cretov1.Result_STATE_SEQUENCED && r.GetState() != cretov1.Result_STATE_DUPLICATE:
		return fmt.Errorf("%s was not recorded: %s", access.SubAgent, r.GetReason())
	case !outcome.Accepted():
		return refuse("cannot start the sub-agent: %s", refusal.Decode(access.SubAgent, outcome, r.GetDetail()).Text())
	}
	return nil
}
