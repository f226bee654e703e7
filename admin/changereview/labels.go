package changereview

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strings"

	"github.com/creto-systems/creto/billing"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/meter"
	"github.com/creto-systems/creto/meter/customer"
	meterkind "github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/registry"
	"github.com/creto-systems/creto/oversight/approvalapi"
)

// describer names what events refer to. It reads the ledger only for the names that it is asked for.
type describer struct {
	state   *approvalapi.State
	now     int64
	created map[nhi.ID]node                 // the identities, accounts and customers that the request creates
	meters  map[string]*meterkind.MeterBody // that it defines
	nodes   map[nhi.ID]node                 // that were looked up
}

// node is a name, and an account's place in the tree.
type node struct {
	name   string
	parent nhi.ID
}

func newDescriber(state *approvalapi.State, now int64, events []*event) *describer {
	d := &describer{state: state, now: now, created: make(map[nhi.ID]node), meters: make(map[string]*meterkind.MeterBody), nodes: make(map[nhi.ID]node)}
	for _, e := range events {
		d.noteNew(e)
	}
	return d
}

func (d *describer) noteNew(e *event) {
	var id, parent nhi.ID
	switch b := e.body.(type) {
	case *registry.RegisterBody:
		id = b.ID
	case *meterkind.AccountBody:
		id, parent = b.ID, b.Parent
	case *meterkind.CustomerBody:
		id = b.ID
	case *meterkind.MeterBody:
		d.meters[b.Name] = b
		return
	default:
		return
	}
	if _, taken := d.created[id]; !taken {
		d.created[id] = node{e.name(), parent}
	}
}

// node looks up an ID. What exists keeps its name, whatever the request calls it.
func (d *describer) node(id nhi.ID) node {
	n, known := d.nodes[id]
	if known {
		return n
	}
	v := d.state.View
	if account, ok := meter.LookupAccount(v, id); ok {
		n = node{d.state.AccountName(account), account.Parent}
	} else {
		n = d.created[id]
	}
	if name := d.state.Personal(id).Name; name != "" {
		n = node{name: name}
	}
	d.nodes[id] = n
	return n
}

// ownName returns the name of an identity or an account, without its path, as the control record does.
func (d *describer) ownName(id nhi.ID) string { return cmp.Or(d.node(id).name, id.String()) }

// path returns an account's path of names, or the name of something else, or "".
func (d *describer) path(id nhi.ID) string {
	if d.node(id) == (node{}) {
		return ""
	}
	var names []string
	for ; !id.IsZero() && id != d.state.Tenant().ID && len(names) < meter.MaxDepth; id = d.node(id).parent {
		names = append(names, d.ownName(id))
	}
	slices.Reverse(names)
	return strings.Join(names, "/")
}

// fullName is path that also knows the customers.
func (d *describer) fullName(id nhi.ID) string {
	if c, since, ok := customer.LookupCustomer(d.state.View, id, d.state.NextIndex()); ok {
		return cmp.Or(d.state.PersonalAt(since).Name, d.path(c.Account))
	}
	return d.path(id)
}

// label returns the name of an ID and its first characters, because names need not be unique.
func (d *describer) label(id nhi.ID) string {
	v := d.state.View
	if id == v.Tenant().ID {
		return "the root account"
	}
	if f, ok := billing.LookupFund(v, id, v.NextIndex()); ok {
		return fmt.Sprintf("%s (%.8s) of %s, with %s left", f.Body.Name, id, d.label(f.Body.Customer), minorText(f.Balance, f.Currency))
	}
	if s, _, ok := customer.InForce(v, id, v.NextIndex(), math.MaxInt64); ok {
		return fmt.Sprintf("%.8s, of %s to the plan %s", id, d.label(s.Customer), s.Plan)
	}
	name := d.fullName(id)
	if name == "" {
		return id.String()
	}
	return fmt.Sprintf("%s (%.8s)", name, id)
}

// digestLabel says whose API key a digest stands for, if the ledger knows it.
func (d *describer) digestLabel(digest nhi.Digest) string {
	if t, err := registry.ResolveToken(ledger.RegistryView(d.state.View), digest, d.state.NextIndex()); err == nil {
		return fmt.Sprintf("%.8x, an API key of %s", digest[:], d.label(t.Agent))
	}
	return fmt.Sprintf("%x", digest[:])
}

// linkLabel says from whom to whom a delegation is, if the ledger knows it.
func (d *describer) linkLabel(id nhi.LinkID) string {
	if r, err := registry.ResolveLink(ledger.RegistryView(d.state.View), id, d.state.NextIndex()); err == nil {
		return fmt.Sprintf("%.8x, from %s to %s", id[:], d.label(r.Link.Issuer), d.label(r.Link.Subject))
	}
	return fmt.Sprintf("%x", id[:])
}
