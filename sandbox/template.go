package sandbox

import (
	"context"
	"fmt"
	"slices"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/ledger/rows"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/authz/roles"
	"github.com/creto-systems/creto/nhi/canon"
	"github.com/creto-systems/creto/nhi/registry"
	"github.com/creto-systems/creto/sandbox/kind"
)

// Template is a template of sessions.
type Template struct {
	Body  kind.TemplateBody `cbor:"1,keyasint"`
	Index uint64            `cbor:"2,keyasint"` // of the event that set it
	// Budget applies to the template's runs. Setting the body leaves it as it is.
	Budget kind.TemplateBudgetBody `cbor:"3,keyasint,omitzero"`
}

// GetTemplate returns the template of a name.
func GetTemplate(v ledger.View, name string) (*Template, bool) {
	return read[Template](v, TableTemplate, []byte(name))
}

// Templates returns all templates, ascending by name.
func Templates(v ledger.View) (out []*Template) {
	v.Scan(TableTemplate, nil, nil, false, func(key, value []byte) bool {
		out = append(out, rows.Decode[Template](TableTemplate, key, value))
		return true
	})
	return out
}

// Serves reports whether the node is live, has the template's image and isolates strongly enough.
func (n *NodeInfo) Serves(t *kind.TemplateBody) bool {
	return n.Accepts(t.Class) && slices.Contains(n.Prepared, t.ID())
}

// Accepts reports whether the node is live and takes sessions of a class.
func (n *NodeInfo) Accepts(class kind.Class) bool {
	return n.Lease != 0 && !n.Lost && n.Capacity > 0 && n.Classes[len(n.Classes)-1] >= class
}

// WarmShare returns how many idle instances of a template a node keeps. The nodes that serve the
// template share its pool evenly, in the order of their IDs.
func WarmShare(nodes []NodeInfo, node nhi.ID, t *kind.TemplateBody) uint64 {
	var serving, rank uint64
	found := false
	for i := range nodes {
		if !nodes[i].Serves(t) {
			continue
		}
		if nodes[i].ID == node {
			rank, found = serving, true
		}
		serving++
	}
	if !found {
		return 0
	}
	return (t.Warm + serving - 1 - rank) / serving
}

func isAdmin(v ledger.View, ev *ledger.Event) bool {
	if ev.Signer == nil || ev.SignerSystem || !ev.Link.IsZero() {
		return false
	}
	return ev.Signer.Type == registry.Authority || ev.Signer.Type != registry.Agent && ledger.RolesOf(v, ev.Signer).Has(roles.TenantAdmin)
}

const hintAdmin = "only the tenant's authority or a tenant admin can manage sandbox templates"

// holdTemplate rejects a field of a later level at the edge, which can name the fix.
func holdTemplate(_ context.Context, v ledger.View, ev *nhi.Event, _ *nhi.PublicKey) error {
	b, err := kind.DecodeTemplateBody(ev.Body)
	if err == nil && b.Writable && v.Active() < level.WritableImages {
		return fmt.Errorf("a writable image requires feature level %d; upgrade all nodes, then run creto cluster finalize", level.WritableImages)
	}
	return err
}

func decideTemplate(v ledger.View, ev *ledger.Event) ledger.Decision {
	b, err := kind.DecodeTemplateBody(ev.Body)
	if err == nil && b.Writable && v.Active() < level.WritableImages {
		err = &canon.Error{Code: canon.UnknownField} // as a binary without the field decides
	}
	if err != nil {
		return refuseBody(err)
	}
	if !isAdmin(v, ev) {
		return refuse(verify.OutcomeUnauthorized, hintAdmin)
	}
	old, exists := GetTemplate(v, b.Name)
	if !exists && len(Templates(v)) >= kind.MaxTemplates {
		return refuse(verify.OutcomeLimit, fmt.Sprintf("a tenant can have at most %d sandbox templates; delete one", kind.MaxTemplates))
	}
	t := Template{Body: *b, Index: v.NextIndex()}
	if exists {
		t.Budget = old.Budget
	}
	row := canon.MustMarshal(t)
	return ledger.Decision{Writes: []ledger.Write{{Table: TableTemplate, Key: []byte(b.Name), Value: row}}}
}

func decideRemoveTemplate(v ledger.View, ev *ledger.Event) ledger.Decision {
	b, err := kind.DecodeRemoveTemplateBody(ev.Body)
	if err != nil {
		return refuseBody(err)
	}
	if !isAdmin(v, ev) {
		return refuse(verify.OutcomeUnauthorized, hintAdmin)
	}
	if _, ok := GetTemplate(v, b.Name); !ok {
		return refuseNoTemplate(b.Name)
	}
	return ledger.Decision{Writes: []ledger.Write{{Table: TableTemplate, Key: []byte(b.Name), Delete: true}}}
}

func refuseNoTemplate(name string) ledger.Decision {
	return refuse(verify.OutcomeNotFound, fmt.Sprintf("sandbox template %q does not exist; see creto sandbox template list", name))
}

// templateInUse keeps the event of a current template from being pruned.
func templateInUse(v ledger.View, leaf *verify.Leaf, _ []byte) bool {
	for _, t := range Templates(v) {
		if t.Index == leaf.Index {
			return true
		}
	}
	return false
}

func (s *Sandbox) decideOffer(v ledger.View, ev *ledger.Event, at ledger.Stamp) ledger.Decision {
	b, err := kind.DecodeOfferBody(ev.Body)
	if err != nil {
		return refuseBody(err)
	}
	id, ok := node(ev)
	if !ok {
		return refuse(verify.OutcomeUnauthorized, "only a sandbox node of the cluster can offer sandboxes")
	}
	return s.register(v, at, id, &nodeRow{
		V: rowVersion, Until: at.Time + b.TTL, Classes: b.Classes, Capacity: b.Capacity, Index: v.NextIndex(), Prepared: b.Templates, Lease: b.Lease,
	})
}
