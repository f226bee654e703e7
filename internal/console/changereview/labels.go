package changereview

import (
	"cmp"
	"fmt"
	"math"
	"strings"

	"github.com/creto-systems/creto/internal/oversight/approvalapi"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/meter"
	"github.com/creto-systems/creto/meter/billing"
	"github.com/creto-systems/creto/meter/customer"
	meterkind "github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/registry"
)

// describer names what events refer to.
type describer struct {
	state   *approvalapi.State
	created map[nhi.ID]string               // the names of the identities, accounts and customers that the request creates
	meters  map[string]*meterkind.MeterBody // that it defines
}

func (d *describer) noteNew(e *event) {
	var id nhi.ID
	name := e.name()
	switch b := e.body.(type) {
	case *registry.RegisterBody:
		id = b.ID
	case *meterkind.AccountBody:
		id, name = b.ID, strings.TrimPrefix(d.accountPath(b.Parent)+"/"+name, "/")
	case *meterkind.CustomerBody:
		id = b.ID
	case *meterkind.MeterBody:
		d.meters[b.Name] = b
		return
	default:
		return
	}
	if _, taken := d.created[id]; !taken {
		d.created[id] = name
	}
}

// label returns the name of an ID and its first characters, because names need not be unique. What
// exists keeps its name, whatever the request calls it.
func (d *describer) label(id nhi.ID) string {
	v := d.state.View
	if id == v.Tenant().ID {
		return "the root account"
	}
	name := cmp.Or(d.state.Personal(id).Name, d.accountPath(id))
	if c, since, ok := customer.LookupCustomer(v, id, v.NextIndex()); ok {
		name = cmp.Or(d.state.PersonalAt(since).Name, d.accountPath(c.Account))
	}
	if f, ok := billing.LookupFund(v, id, v.NextIndex()); ok {
		return fmt.Sprintf("%s (%.8s) of %s, with %s left", f.Body.Name, id, d.label(f.Body.Customer), minorText(f.Balance, f.Currency))
	}
	if s, _, ok := customer.InForce(v, id, v.NextIndex(), math.MaxInt64); ok {
		return fmt.Sprintf("%.8s, of %s to the plan %s", id, d.label(s.Customer), s.Plan)
	}
	if name == "" {
		return id.String()
	}
	return fmt.Sprintf("%s (%.8s)", name, id)
}

// accountPath returns an account's path of names, or the name of something that the request creates.
func (d *describer) accountPath(id nhi.ID) string {
	account, ok := meter.LookupAccount(d.state.View, id)
	switch {
	case !ok:
		return d.created[id]
	case id == d.state.Tenant().ID:
		return ""
	}
	name := cmp.Or(d.state.AccountName(account), id.String())
	return strings.TrimPrefix(d.accountPath(account.Parent)+"/"+name, "/")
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
