package oversight

import (
	"strings"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/authz"
	"github.com/creto-systems/creto/oversight/kind"
	"github.com/creto-systems/creto/oversight/toolcatalog"
	"github.com/creto-systems/creto/oversight/tooldef"
)

// A standing grant for an MCP tool covers one definition of it; see package tooldef. An owner's grant
// names the definition of the request that they confirmed. Any other grant, and one from below
// level.ToolDefinitions, is bound by its first use.

func isMCP(operation string) bool { return strings.HasPrefix(operation, "mcp.") }

// definitionOf returns the definition that the terms of a grant name, or zero.
func definitionOf(v ledger.View, b *kind.StandingBody) (digest nhi.Digest) {
	if v.Active() >= level.ToolDefinitions && isMCP(b.Operation) {
		digest, _ = tooldef.OfGrantCommand(b.Command)
	}
	return digest
}

// IsAlwaysFor reports whether an owner's grant is for a whole tool, and has exactly a definition. That
// is zero for a grant that no call has bound.
func (g *StandingGrant) IsAlwaysFor(operation string, definition nhi.Digest) bool {
	return g.Terms.Always && g.Terms.Operation == operation && g.Definition == definition &&
		(g.Terms.Command == "" || definition != nhi.Digest{})
}

// repeats reports whether the terms of an owner's new grant add nothing to this one.
func (g *StandingGrant) repeats(v ledger.View, b *kind.StandingBody) bool {
	if definition := definitionOf(v, b); definition != (nhi.Digest{}) || g.Definition != (nhi.Digest{}) {
		return g.IsAlwaysFor(b.Operation, definition)
	}
	return g.Terms.Operation == b.Operation && g.Terms.Command == b.Command
}

// coversDefinition reports whether a grant for a call's operation covers its definition, which is
// zero if the call names none. An unbound grant covers no definition that is known to be newer.
func (g *StandingGrant) coversDefinition(v ledger.View, definition nhi.Digest) bool {
	if g.Definition != (nhi.Digest{}) || definition == (nhi.Digest{}) {
		return g.Definition == definition
	}
	return !toolcatalog.ChangedSince(v, g.Terms.Operation, definition, g.ID)
}

// alwaysForDefinition returns the grant among an owner's that covers a definition of an MCP tool, or nil.
func alwaysForDefinition(v ledger.View, grants []*StandingGrant, operation string, definition nhi.Digest) *StandingGrant {
	var unbound *StandingGrant
	var hasOther bool
	for _, g := range grants {
		switch {
		case g.IsAlwaysFor(operation, definition):
			return g
		case g.IsAlwaysFor(operation, nhi.Digest{}):
			unbound = g
		case g.IsAlwaysFor(operation, g.Definition):
			hasOther = true
		}
	}
	if unbound == nil || hasOther || !unbound.coversDefinition(v, definition) {
		return nil
	}
	return unbound
}

// findDefinition sets f.Definition and the owner's grant for a request to call an MCP tool that policy
// does not simply allow. It returns tooldef.ErrNeeded unless the request has all that its readers need.
func (q *Question) findDefinition(v ledger.View, d *authz.Decision, chains []byte, f *findings) error {
	if q.Event.Kind != kind.Request || d.Outcome == authz.Allow || !isMCP(q.Action.Operation) || v.Active() < level.ToolDefinitions {
		return nil
	}
	memory, err := q.readReferences()
	if err != nil {
		return err
	}
	tool := tooldef.DecodeReference(memory)
	switch {
	case tool.Address != "" && tool.Digest == nhi.Digest{}:
		// Also for a denial: the call may repeat a request that counts in a running total, and only
		// the digest finds that request.
		return tooldef.ErrNeeded
	case d.Outcome != authz.NeedsOversight:
		return nil
	}
	f.Definition = tool.Digest
	if LeftToOwner(d, chains) && q.Chain != nil {
		if g := alwaysForDefinition(v, usableGrants(v, q.Chain.Root), q.Action.Operation, tool.Digest); g != nil {
			if f.Grants = []uint64{g.ID}; g.Definition == tool.Digest {
				return nil
			}
		}
	}
	if tool.Digest != (nhi.Digest{}) && q.checkpoint == (nhi.Digest{}) {
		return tooldef.ErrNeeded
	}
	return nil
}

// bind gives an unbound grant the definition of the request that uses it.
func (g *StandingGrant) bind(r *request) {
	if g.Definition == (nhi.Digest{}) && r.definition != (nhi.Digest{}) {
		g.Definition, g.BoundBy = r.definition, r.id
	}
}

// ReportedAddress returns the address of the MCP server that a call's gate reports, or "".
func (q *Question) ReportedAddress() string {
	memory, _ := q.readReferences() // a caller can also report none
	return tooldef.DecodeReference(memory).Address
}
