package approvalapi

import (
	"cmp"
	"slices"
	"strings"

	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/oversight"
	"github.com/creto-systems/creto/oversight/kind"
	"github.com/creto-systems/creto/oversight/tooldef"
)

// errNeedsDefinition is tooldef.ErrNeeded as the error of an RPC.
var errNeedsDefinition = &Refusal{
	Outcome: verify.OutcomeInvalid, Refusal: kind.Refusal{Reason: tooldef.ReasonNeeded, Hint: tooldef.ErrNeeded.Error()},
}

// needsDefinition reports whether the reason of an invalid event is tooldef.ErrNeeded. The leader
// evaluates the event, and returns only the error's text.
func needsDefinition(reason string) bool { return strings.HasSuffix(reason, tooldef.ErrNeeded.Error()) }

// Tool is what a request says about its MCP tool.
type Tool struct {
	tooldef.Reference
	Definition *tooldef.Definition // nil if the request does not have it

	// Either the owner's grant or the agent's last request can have another definition.
	EarlierGrant, EarlierRequest uint64
	Earlier                      *tooldef.Definition // nil if it is no longer stored
}

// toolReference returns the zero value unless an MCP gate made the request.
func (s *State) toolReference(a *oversight.Approval) (r tooldef.Reference) {
	if strings.HasPrefix(a.Action.Operation, "mcp.") {
		r, _ = tooldef.Split(s.memory(a))
	}
	return r
}

// grantDefinition returns the definition that an owner's grant for a request must name, or zero.
func (s *State) grantDefinition(a *oversight.Approval) nhi.Digest {
	if s.Active() < level.ToolDefinitions {
		return nhi.Digest{}
	}
	return s.toolReference(a).Digest
}

// Tool returns the MCP tool of a request, or nil. It compares the tool only with requests that
// involve a person, unless that is zero.
func (s *State) Tool(a *oversight.Approval, person nhi.ID) *Tool {
	t := &Tool{Reference: s.toolReference(a)}
	if t.Address == "" {
		return nil
	}
	t.Definition = tooldef.Decode(s.Addendum(a.ID, a.Checkpoint), t.Digest)
	if t.Definition == nil { // nobody was asked
		return t
	}
	if !a.Owner.IsZero() {
		for _, g := range slices.Backward(oversight.StandingGrants(s.View, a.Owner, 2*oversight.MaxAlwaysGrants)) {
			if g.ID < a.ID && g.Definition != t.Digest && g.Definition != (nhi.Digest{}) && g.IsAlwaysFor(a.Action.Operation, g.Definition) {
				t.EarlierGrant, t.Earlier = g.ID, s.DefinitionOf(g)
				return t
			}
		}
	}
	earlier, _ := oversight.ListApprovals(s.View, oversight.ListQuery{Agent: a.Agent, Involving: person, Before: a.ID, Limit: maxHistory})
	for _, other := range earlier {
		// A request that nobody approved must not hide the change from the next one.
		wasApproved := other.Claim != 0 || other.State == kind.StateApproved || other.State == kind.StateLapsed
		if other.Action.Operation != a.Action.Operation || !wasApproved {
			continue
		}
		if digest := s.toolReference(other).Digest; digest != t.Digest && digest != (nhi.Digest{}) {
			t.EarlierRequest, t.Earlier = other.ID, tooldef.Decode(s.Addendum(other.ID, other.Checkpoint), digest)
		}
		break
	}
	return t
}

// DefinitionOf returns the definition that a grant covers, or nil if it is unbound or the text is gone.
func (s *State) DefinitionOf(g *oversight.StandingGrant) *tooldef.Definition {
	if g.Definition == (nhi.Digest{}) {
		return nil
	}
	if g.BoundBy != 0 {
		a, ok := oversight.GetApproval(s.View, g.BoundBy)
		if !ok {
			return nil
		}
		return tooldef.Decode(s.Addendum(a.ID, a.Checkpoint), g.Definition)
	}
	var found *tooldef.Definition
	for _, a := range s.addenda(g.ID, func(nhi.Digest) bool { return true }) {
		found = cmp.Or(found, tooldef.Decode(a.Data, g.Definition))
	}
	return found
}

// BindAlways completes a grant of AlwaysOffer, and returns the addenda of its event. They have the
// command, so that it can be erased, or the tool's definition, which must outlast the request's.
func (s *State) BindAlways(a *oversight.Approval, grant *kind.StandingBody) []nhi.Addendum {
	if grant.Command != "" {
		command, digest := NewAddendum([]byte(grant.Command))
		grant.SetCommandDigest(digest)
		return []nhi.Addendum{command}
	}
	digest := s.grantDefinition(a)
	if digest == (nhi.Digest{}) {
		return nil
	}
	grant.Command = tooldef.GrantCommand(digest)
	text := s.Addendum(a.ID, a.Checkpoint)
	if tooldef.Decode(text, digest) == nil {
		return nil
	}
	definition, _ := NewAddendum(text)
	return []nhi.Addendum{definition}
}
