package manifest

import (
	"encoding/hex"
	"errors"
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/meter/limits"
	"github.com/creto-systems/creto/meter/money"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/sandbox/sandboxspec"
)

// Manifest is the desired configuration of a tenant.
type Manifest struct {
	Accounts  map[string]*Account `json:"accounts,omitempty"` // by path: "search", "search/indexer"
	Meters    map[string]*Meter   `json:"meters,omitempty"`
	Quotas    []*Quota            `json:"quotas,omitempty"`
	Customers []*Customer         `json:"customers,omitempty"`
	Prices    []*Book             `json:"prices,omitempty"`
	Channels  map[string]*Channel `json:"channels,omitempty"`
	Policy    *Policy             `json:"policy,omitempty"`
	SignIn    *SignIn             `json:"sign_in,omitempty"`

	SandboxTemplates map[string]*sandboxspec.Template `json:"sandbox_templates,omitempty"`

	// Warnings lists what Export omits on purpose, and Unread what it could not read.
	Warnings []string `json:"-"`
	Unread   []string `json:"-"`

	// IDs maps account paths to ledger IDs. It is stored separately, in IDsFile.
	IDs map[string]nhi.ID `json:"-"`
}

// Account is the desired state of an account.
type Account struct {
	Type   string `json:"type"`
	Closed bool   `json:"closed,omitempty"`
}

// Meter is the desired definition of a meter.
type Meter struct {
	Unit        string   `json:"unit,omitempty"`
	Scale       uint8    `json:"scale,omitempty"`
	Aggregation string   `json:"aggregation,omitempty"` // default sum
	Kind        string   `json:"kind,omitempty"`
	Property    string   `json:"property,omitempty"`
	GroupBy     []string `json:"group_by,omitempty"`
	Description string   `json:"description,omitempty"`
	// Filters are the values that a dimension may have.
	Filters map[string][]string `json:"filters,omitempty"`

	Recurring bool   `json:"recurring,omitempty"`
	Negative  bool   `json:"negative,omitempty"`
	EventTime bool   `json:"event_time,omitempty"`
	Rounding  string `json:"rounding,omitempty"`
}

// Quota is the desired limit for one account, meter and period.
type Quota struct {
	Account    string   `json:"account,omitempty"` // path; none = the tenant
	Meter      string   `json:"meter,omitempty"`
	Period     string   `json:"period,omitempty"`
	Limit      Amount   `json:"limit,omitempty"`
	Budget     string   `json:"budget,omitempty"` // such as 5USD/day, instead of meter, period and limit
	Mode       string   `json:"mode,omitempty"`   // default block
	Anchor     uint8    `json:"anchor,omitempty"`
	Thresholds []uint16 `json:"thresholds,omitempty"`
	Burst      Amount   `json:"burst,omitempty"`
	Each       Amount   `json:"each,omitempty"`
	Beyond     Amount   `json:"beyond,omitempty"`
	Carry      Amount   `json:"carry,omitempty"`
	CarryLeast Amount   `json:"carry_least,omitempty"`
	Until      string   `json:"until,omitempty"` // of mode observe, RFC 3339

	source quotaSource
}

// check refuses what cannot be made, before anything is.
func (spec *Manifest) check(ids map[string]nhi.ID) error {
	paths := make(map[nhi.ID]string)
	for _, name := range slices.Sorted(maps.Keys(spec.Accounts)) {
		a := spec.Accounts[name]
		if a == nil || name == "" || path.Clean(name) != name || strings.HasPrefix(name, "/") || strings.HasPrefix(name, ".") {
			return fmt.Errorf("account %q: expected a path such as search/indexer, and a type", name)
		}
		if up := path.Dir(name); up != "." && spec.Accounts[up] == nil {
			return fmt.Errorf("account %s: account %s is not defined", name, up)
		}
		body, err := kind.AccountBody{ID: nhi.ID{1}, Type: a.Type}.Encode()
		if err == nil {
			_, err = kind.DecodeAccountBody(body)
		}
		if err != nil {
			return fmt.Errorf("account %s: %w", name, err)
		}
		if other, taken := paths[ids[name]]; taken && !ids[name].IsZero() {
			return fmt.Errorf("accounts %s and %s have the same ID in %s", other, name, IDsFile)
		}
		paths[ids[name]] = name
	}
	type place struct {
		account, meter string
		period         kind.Period // one for all rolling windows of hours, one for those of days
	}
	seen := make(map[place]string)
	for _, q := range spec.Quotas {
		if q.Account != "" && spec.Accounts[q.Account] == nil {
			return fmt.Errorf("quota %s: account %s is not defined", q.name(), q.Account)
		}
		b, err := q.body(nil)
		if err != nil {
			return fmt.Errorf("quota %s: %w", q.name(), err)
		}
		at := place{q.Account, q.Meter, b.Period}
		if other, taken := seen[at]; taken {
			return fmt.Errorf("quota %s conflicts with %s; remove one of them", q.name(), other)
		}
		seen[at] = q.name()
	}
	for _, name := range slices.Sorted(maps.Keys(spec.Meters)) {
		if _, err := spec.Meters[name].body(name, 1); err != nil {
			return fmt.Errorf("meter %s: %w", name, err)
		}
	}
	return nil
}

func (spec *Manifest) checkCustomers() error {
	seen := make(map[string]bool)
	owners := make(map[nhi.Digest]string)
	for _, c := range spec.Customers {
		if c.Account != "" && spec.Accounts[c.Account] == nil {
			return fmt.Errorf("customer %s: its account is not defined", c.name())
		}
		if seen[c.Account] {
			return fmt.Errorf("account %s has two customers", c.name())
		}
		seen[c.Account] = true
		b, err := c.body(nhi.ID{1})
		if err != nil {
			return fmt.Errorf("customer %s: %w", c.name(), err)
		}
		for _, d := range b.Externals {
			if other, taken := owners[d]; taken {
				return fmt.Errorf("customers %s and %s share an external ID", other, c.name())
			}
			owners[d] = c.name()
		}
	}
	return nil
}

func parseDigest(text string) (nhi.Digest, error) {
	b, err := hex.DecodeString(text)
	if err != nil || len(b) != len(nhi.Digest{}) {
		return nhi.Digest{}, fmt.Errorf("digest %q is not 64 hexadecimal digits", text)
	}
	return nhi.Digest(b), nil
}

// expandBudget sets the meter and period of a quota that is written as a budget.
func (q *Quota) expandBudget() error {
	if q.Budget == "" {
		return nil
	}
	b, err := money.ParseBudget(q.Budget)
	if err != nil {
		return err
	}
	if q.Meter != "" || q.Period != "" || q.Limit+q.Each+q.Burst+q.Beyond+q.Carry+q.CarryLeast != "" {
		return fmt.Errorf("budget %q cannot be combined with meter, period, limit, each, burst, beyond or carry", q.Budget)
	}
	q.Meter, q.Period = b.Meter, b.Period.Span(b.Last)
	return nil
}

func (q *Quota) name() string { return q.Account + ":" + q.Meter + "/" + q.Period }

// body returns the quota for a placeholder account. Without m, it checks what needs no definition.
func (q *Quota) body(m *limits.Meter) (*kind.QuotaBody, error) {
	if q.Limit == "" && q.Budget == "" {
		return nil, errors.New("limit is required; use 0 to block all usage")
	}
	b := &kind.QuotaBody{Account: nhi.ID{1}, Meter: q.Meter, Mode: kind.Block, Anchor: q.Anchor, Thresholds: q.Thresholds}
	complete, err := q.storeAmounts(b, m)
	if err != nil {
		return nil, err
	}
	var ok bool
	if b.Period, b.Last, ok = kind.ParseSpan(q.Period); !ok || b.Period.Span(b.Last) != q.Period {
		return nil, fmt.Errorf("unknown period %q", q.Period)
	}
	if q.Mode != "" {
		if b.Mode, ok = kind.ParseMode(q.Mode); !ok {
			return nil, fmt.Errorf("unknown mode %q", q.Mode)
		}
	}
	if q.Until != "" {
		t, err := time.Parse(time.RFC3339Nano, q.Until)
		if err != nil {
			return nil, fmt.Errorf("until %q is not an RFC 3339 time", q.Until)
		}
		b.Until = t.UnixNano()
	}
	if !complete { // the plan checks the rest
		return b, kind.CheckMeter(q.Meter)
	}
	return b, b.Check()
}

func (m *Meter) body(name string, version uint32) (*kind.MeterBody, error) {
	if m == nil {
		return nil, errors.New("the definition is empty")
	}
	b := &kind.MeterBody{
		Name: name, Version: version, Unit: m.Unit, Scale: m.Scale, Kind: m.Kind, Property: m.Property, GroupBy: slices.Sorted(slices.Values(m.GroupBy)),
		Description: m.Description, Recurring: m.Recurring, Negative: m.Negative, EventTime: m.EventTime,
	}
	for _, d := range slices.Sorted(maps.Keys(m.Filters)) {
		b.Filters = append(b.Filters, kind.Filter{Dimension: d, Values: slices.Sorted(slices.Values(m.Filters[d]))})
	}
	text := m.Aggregation
	if text == "" {
		text = "sum"
	}
	var ok bool
	if b.Aggregation, ok = kind.ParseAggregation(text); !ok {
		return nil, fmt.Errorf("unknown aggregation %q", text)
	}
	if b.Rounding, ok = kind.ParseRounding(m.Rounding); !ok {
		return nil, fmt.Errorf("unknown rounding %q: use nearest, ceil or floor", m.Rounding)
	}
	if err := b.Normalize(); err != nil {
		return nil, err
	}
	return b, b.Check()
}
