package workload

import (
	"fmt"
	"slices"
	"strings"

	"github.com/creto-systems/creto/access/agents"
	access "github.com/creto-systems/creto/access/kind"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/rows"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/meter"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/authz/roles"
	"github.com/creto-systems/creto/nhi/registry"
)

// MaxSubAgents bounds the delegations directly below one delegation, because none is ever deleted.
// A sub-agent that is started again with the same rights has the same delegation.
const MaxSubAgents = 1000

// subAgentBody gives access.SubAgentBody its check.
type subAgentBody access.SubAgentBody

func (b *subAgentBody) check() error { return checkName(b.Name) }

var (
	refusedParent = &Refusal{verify.OutcomeUnauthorized,
		"only a workload's token with " + agents.ActionSubAgent + " can start a sub-agent; add that action to the workload's scope"}
	refusedSubAgentLink = &Refusal{verify.OutcomeInvalid, "a sub-agent needs a delegation without keys, directly below that of its parent's token"}
	refusedSubAgentID   = &Refusal{verify.OutcomeExists, "the ID belongs to an identity that is not this agent's sub-agent"}
	refusedSubAgents    = &Refusal{verify.OutcomeLimit,
		fmt.Sprintf("the agent has started sub-agents with %d different names, scopes or budgets; reuse one of them", MaxSubAgents)}
)

// BindingOf returns the binding that a token or its parent is from, if it may start sub-agents.
func BindingOf(v ledger.View, token *registry.Token) (found *Binding, _ *Refusal) {
	v.Scan(tableWorkloads, bindingKey(""), nil, false, func(_, value []byte) bool {
		if b := rows.Decode[Binding](tableWorkloads, nil, value); b.mayStart(v, token) {
			found = b
		}
		return found == nil
	})
	if found == nil {
		return nil, refusedParent
	}
	return found, nil
}

func (b *Binding) mayStart(v ledger.View, token *registry.Token) bool {
	_, issued := v.Get(tableWorkloads, tokenKey(b.Body.Name, token.Until, token.ID))
	return issued && slices.Contains(token.Actions, agents.ActionSubAgent)
}

// startSubAgent gives the sub-agent a token that can do no more than its parent's, and ends with it.
func startSubAgent(v ledger.View, ev *ledger.Event, body *subAgentBody, at ledger.Stamp) ledger.Decision {
	b, ok := Get(v, body.Name)
	parent := ev.Token
	if !ok || parent == nil || ev.Chain == nil || !b.mayStart(v, parent) {
		return refusedParent.decision()
	}
	link, err := registry.DecodeLink(body.Link)
	if err != nil || !link.ByToken() || link.Parent != ev.Link || link.Subject != body.Agent || link.SubjectKey != (nhi.KeyID{}) {
		return refusedSubAgentLink.decision()
	}
	id := registry.LinkIDOf(body.Link)
	if body.Token == (nhi.Digest{}) {
		return registerSubAgent(v, ev.Chain, link, id, at)
	}
	// A sandbox's node checks egress in the name of its creator, which would evade the parent's rules.
	actions := slices.DeleteFunc(agents.WithOptionalActions(parent.Actions, link.Scopes), IsSandboxAction)
	d := b.issue(v, at, &registry.TokenCreateBody{
		Token: body.Token, Agent: body.Agent, Link: id, Account: parent.Account, Expires: parent.Until,
		Actions: actions,
	})
	if d.Outcome.Accepted() { // the sub-agent inherits its parent's list of barred approvers
		causes := registry.TokenProvenance(ledger.RegistryView(v), parent.ID)
		d.Writes = append(d.Writes, ledger.RegistryWrites(registry.SetTokenProvenance(body.Token, causes)...)...)
	}
	return d
}

// IsSandboxAction reports whether an action is one that no sub-agent gets.
func IsSandboxAction(action string) bool { return strings.HasPrefix(action, "sandbox.") }

// registerSubAgent registers a delegation, and its subject if that is new.
func registerSubAgent(v ledger.View, parent *registry.Chain, link *registry.Link, id nhi.LinkID, at ledger.Stamp) (d ledger.Decision) {
	env := ledger.RegistryEnv(v, at.Time)
	if _, err := registry.ResolveLink(env.View, id, env.Index); err == nil { // a concurrent request was first
		return d
	}
	if refused := CheckRoom(v, link.Parent); refused != nil {
		return refused.decision()
	}
	env.Tree = meter.Tree{View: v}
	stated, err := registry.StateChildLink(env, parent, link)
	if err != nil {
		return ledger.RegistryRefusal(err)
	}
	d.Writes = ledger.RegistryWrites(stated...)
	key := slices.Concat([]byte{prefixSubAgent}, parent.Holder[:], link.Subject[:])
	if _, known := v.Get(tableWorkloads, key); known {
		return d
	}
	registered, err := registry.RegisterWithoutKey(env, link.Subject, registry.Agent)
	if err != nil {
		return refusedSubAgentID.decision()
	}
	d.Writes = append(append(d.Writes, ledger.RegistryWrites(registered...)...), set(key, []byte{}))
	d.SetRoles = []ledger.RoleSetBody{{ID: link.Subject, Roles: []roles.Role{roles.Agent}}}
	d.Bump = ledger.BumpEntities
	return d
}

// CheckRoom refuses another delegation below one that has MaxSubAgents.
func CheckRoom(v ledger.View, parent nhi.LinkID) *Refusal {
	n := 0
	v.Scan(ledger.Table(registry.TableByParent), parent[:], nil, false, func(_, _ []byte) bool {
		n++
		return n < MaxSubAgents
	})
	if n >= MaxSubAgents {
		return refusedSubAgents
	}
	return nil
}
