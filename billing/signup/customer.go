package signup

import (
	"cmp"
	"context"
	"maps"
	"reflect"
	"slices"
	"strings"
	"time"

	"github.com/creto-systems/creto/access/names"
	"github.com/creto-systems/creto/meter/customer"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/meter/subaccount"
	"github.com/creto-systems/creto/meter/versions"
	"github.com/creto-systems/creto/nhi"
)

// Customer is a billing customer as its application sees it.
type Customer struct {
	ID               nhi.ID
	ExternalID       string // empty once it is erased
	Currency         string
	Zone             string // empty if it is the tenant's
	AppliedZone      string
	Details          map[string]string // by field
	Index            uint64            // of the leaf that has created it
	Created, Updated time.Time
}

// CustomerChange creates a customer or changes some of its fields. It keeps the others.
type CustomerChange struct {
	ExternalID string
	Currency   string
	Zone       *string
	Details    map[string]string // by field; an empty value removes it
}

// SetCustomer creates or changes the customer with an external ID.
func (s *Service) SetCustomer(ctx context.Context, c Caller, change CustomerChange) (*Customer, error) {
	if err := s.change(ctx, c, func(st *state) (*step, error) { return st.planCustomer(change) }); err != nil {
		return nil, err
	}
	return s.Customer(ctx, c, change.ExternalID)
}

// Customer returns the customer with an external ID.
func (s *Service) Customer(ctx context.Context, c Caller, externalID string) (*Customer, error) {
	return read(ctx, s, c, func(st *state) (*Customer, error) {
		b := st.findCustomer(externalID)
		if b == nil {
			return nil, NotFoundError("customer")
		}
		found, err := st.describeCustomer(b.ID)
		if err == nil {
			found.ExternalID = externalID
		}
		return found, err
	})
}

// Customers lists the caller's customers.
func (s *Service) Customers(ctx context.Context, c Caller, p Page) (List[*Customer], error) {
	return read(ctx, s, c, func(st *state) (List[*Customer], error) {
		var own []nhi.ID
		customer.EachCustomer(st.View, func(b *kind.CustomerBody) {
			if st.hasAccount(b.Account) {
				own = append(own, b.ID)
			}
		})
		created := make(map[nhi.ID]uint64)
		for _, id := range own {
			created[id] = customer.FirstIndex(st.View, id)
		}
		slices.SortFunc(own, func(a, b nhi.ID) int { return cmp.Compare(created[b], created[a]) })
		return listOf(own, p, st.describeCustomer)
	})
}

func (s *state) externalDigest(sort kind.Sort, text string) nhi.Digest {
	return kind.External(s.Tenant().ID, sort, text)
}

// findCustomer returns nil unless one of the workload's customers has the external ID.
func (s *state) findCustomer(externalID string) *kind.CustomerBody {
	payer, ok := customer.Resolve(s.View, s.externalDigest(kind.ExternalCustomer, externalID), versions.Latest)
	if !ok || !s.hasCustomer(payer.Customer) {
		return nil
	}
	return s.customerWithID(payer.Customer)
}

func (s *state) customerWithID(id nhi.ID) *kind.CustomerBody {
	b, _, _ := customer.LookupCustomer(s.View, id, versions.Latest)
	return b
}

// personalOf returns a customer's personal data, which is empty after an erasure.
func (s *state) personalOf(id nhi.ID) (p names.Personal, _ error) {
	_, since, _ := customer.LookupCustomer(s.View, id, versions.Latest)
	_, err := s.readAddendum(since, &p)
	return p, err
}

func firstExternalID(p names.Personal) string {
	if len(p.ExternalIDs) == 0 {
		return ""
	}
	return p.ExternalIDs[0]
}

func (s *state) describeCustomer(id nhi.ID) (*Customer, error) {
	b, since, _ := customer.LookupCustomer(s.View, id, versions.Latest)
	p, err := s.personalOf(id)
	first := customer.FirstIndex(s.View, id)
	return &Customer{
		ID: id, ExternalID: firstExternalID(p), Currency: b.Currency, Zone: b.Zone, AppliedZone: cmp.Or(b.Zone, s.Tenant().Zone),
		Details: detailsOf(p), Index: first, Created: s.timeOf(first), Updated: s.timeOf(since),
	}, err
}

// locationOf returns the time zone of a customer's periods.
func (s *state) locationOf(b *kind.CustomerBody) (*time.Location, error) {
	zone := cmp.Or(b.Zone, s.Tenant().Zone)
	loc, ok := s.service.Meter.Location(s.View, zone)
	if !ok {
		return nil, refuse("timezone", Invalid, "the cluster has no time zone %.64q; an operator adds it with `creto tenant add-zone`", zone)
	}
	return loc, nil
}

func (s *state) planCustomer(change CustomerChange) (*step, error) {
	b := s.findCustomer(change.ExternalID)
	isNew := b == nil
	var old names.Personal
	var err error
	if isNew {
		b, err = s.newCustomer(change)
	} else {
		old, err = s.personalOf(b.ID)
	}
	if err != nil {
		return nil, err
	}
	if change.Currency != "" && change.Currency != b.Currency {
		return nil, refuse("currency", currencyMismatch, "the customer pays in %s, which cannot change", b.Currency)
	}
	next := *b // keeps what only an admin sets
	if change.Zone != nil {
		next.Zone = *change.Zone
	}
	if _, err := s.locationOf(&next); err != nil {
		return nil, err
	}
	if err := next.Check(); err != nil {
		return nil, refuse("base", Invalid, "%v", err)
	}
	personal := withDetails(old, change.Details)
	if !slices.Contains(personal.ExternalIDs, change.ExternalID) {
		personal.ExternalIDs = append(slices.Clone(personal.ExternalIDs), change.ExternalID)
	}
	if isNew {
		account := kind.AccountBody{ID: b.Account, Parent: s.account, Type: subaccount.AccountType}
		if first, err := s.accountStep(account, names.Personal{Name: subaccount.Prefix + change.ExternalID}); first != nil || err != nil {
			return first, err
		}
	} else if next.Zone == b.Zone && reflect.DeepEqual(personal, withDetails(old, nil)) {
		return nil, nil
	}
	return &step{kind: kind.CustomerSet, body: next, addendum: personal, isLast: true}, nil
}

// newCustomer returns a customer at the account that its earlier usage, if any, was charged to.
func (s *state) newCustomer(change CustomerChange) (*kind.CustomerBody, error) {
	if err := subaccount.CheckID(change.ExternalID); err != nil {
		return nil, refuse("external_id", Invalid, "%v", err)
	}
	external, account := s.externalDigest(kind.ExternalCustomer, change.ExternalID), subaccount.ID(s.account, change.ExternalID)
	if _, taken := customer.Resolve(s.View, external, versions.Latest); taken {
		return nil, refuse("external_id", Exists, "a customer that is not this workload's has the ID")
	}
	if payer, ok := customer.PayerOf(s.View, account, versions.Latest); ok && payer.Account == account {
		return nil, refuse("external_id", Exists, "its account belongs to customer %s; an admin can add the ID with `creto customer update`", payer.Customer)
	}
	currency := cmp.Or(change.Currency, s.onlyCurrency())
	if currency == "" {
		return nil, refuse("currency", Mandatory, "a new customer needs a currency, unless all plans have the same one")
	}
	return &kind.CustomerBody{ID: deriveID("customer", account, ""), Account: account, Currency: currency, Externals: []nhi.Digest{external}}, nil
}

// onlyCurrency returns the currency that all plans have, or "".
func (s *state) onlyCurrency() string {
	var all []string
	customer.EachPlan(s.View, func(p *kind.PlanBody) { all = append(all, p.Currency) })
	if all = slices.Compact(all); len(all) != 1 {
		return ""
	}
	return all[0]
}

// printedField is a field that invoices and commands use, and the details that it is made of.
type printedField struct {
	of      func(*names.Personal) *string
	parts   []string // the first takes a value that an admin has set
	compose func(d map[string]string) string
}

var printedFields = []printedField{
	{func(p *names.Personal) *string { return &p.Name }, []string{"name", "legal_name", "firstname", "lastname"},
		func(d map[string]string) string {
			return cmp.Or(d["legal_name"], d["name"], join(" ", d["firstname"], d["lastname"]))
		}},
	{func(p *names.Personal) *string { return &p.Address }, []string{"address_line1", "address_line2", "zipcode", "city", "state", "country"},
		func(d map[string]string) string {
			return join(", ", d["address_line1"], d["address_line2"], join(" ", d["zipcode"], d["city"]), d["state"], d["country"])
		}},
	{func(p *names.Personal) *string { return &p.Email }, []string{"email"},
		func(d map[string]string) string { return d["email"] }},
	{func(p *names.Personal) *string { return &p.TaxID }, []string{"tax_identification_number"},
		func(d map[string]string) string { return d["tax_identification_number"] }},
}

func join(separator string, parts ...string) string {
	return strings.Join(slices.DeleteFunc(parts, func(s string) bool { return s == "" }), separator)
}

// detailsOf returns a customer's details. A field that an admin has changed replaces its parts.
func detailsOf(p names.Personal) map[string]string {
	details := make(map[string]string)
	maps.Copy(details, p.Details)
	for _, f := range printedFields {
		if printed := *f.of(&p); printed != f.compose(details) {
			for _, part := range f.parts {
				delete(details, part)
			}
			details[f.parts[0]] = printed
		}
	}
	return details
}

// withDetails returns personal data in which some details are replaced.
func withDetails(p names.Personal, changed map[string]string) names.Personal {
	p.Details = detailsOf(p)
	maps.Copy(p.Details, changed)
	maps.DeleteFunc(p.Details, func(_, value string) bool { return value == "" })
	for _, f := range printedFields {
		*f.of(&p) = f.compose(p.Details)
	}
	return p
}
