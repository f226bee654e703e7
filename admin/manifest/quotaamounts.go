package manifest

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strconv"

	"github.com/creto-systems/creto/internal/yamlfile"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/meter/limits"
	"github.com/creto-systems/creto/meter/money"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// An Amount is a quantity as a file writes it, such as 1000 or 90s.
type Amount string

// MarshalJSON writes a whole number without quotes.
func (a Amount) MarshalJSON() ([]byte, error) {
	if n, err := strconv.ParseUint(string(a), 10, 64); err == nil {
		return json.Marshal(n)
	}
	return json.Marshal(string(a))
}

// A quotaSource is a quota's place in its file.
type quotaSource struct {
	file string
	doc  *yamlfile.Document
	path string
}

// storeAmounts converts the quota's amounts into b. Without m, it leaves out those in the meter's unit,
// and complete says whether there were none.
func (q *Quota) storeAmounts(b *kind.QuotaBody, m *limits.Meter) (complete bool, _ error) {
	if q.Budget != "" {
		budget, err := money.ParseBudget(q.Budget)
		b.Limit = budget.Limit
		return true, err
	}
	if q.Each != "" {
		b.Each = new(uint64)
	}
	var carry kind.Carry
	complete = true
	for _, f := range []struct {
		key  string
		text Amount
		to   *uint64
	}{
		{"limit", q.Limit, &b.Limit}, {"each", q.Each, b.Each}, {"burst", q.Burst, &b.Burst}, {"beyond", q.Beyond, &b.Beyond},
		{"carry", q.Carry, &carry.Max}, {"carry_least", q.CarryLeast, &carry.Min},
	} {
		if f.text == "" {
			continue
		}
		a, err := limits.ParseAmount("the amount", string(f.text))
		switch {
		case err != nil:
		case m != nil || a.Plain():
			*f.to, err = a.Stored(*cmp.Or(m, new(limits.Meter)))
		default:
			complete = false
		}
		if s := q.source; err != nil && s.doc != nil {
			return false, fmt.Errorf("%s: %w", s.file, s.doc.ErrorAt(s.path+"."+f.key, err.Error()))
		} else if err != nil {
			return false, err
		}
	}
	if carry != (kind.Carry{}) {
		b.Carry = &carry
	}
	return complete, nil
}

// spellAmounts writes a stored quota's amounts so that they have one reading.
func (q *Quota) spellAmounts(c *cretov1.Counter, m limits.Meter) {
	q.Limit = Amount(m.Spell(c.GetLimitSet()))
	if c.Each != nil {
		q.Each = Amount(m.Spell(c.GetEach()))
	}
	for to, n := range map[*Amount]uint64{&q.Burst: c.GetBurst(), &q.Beyond: c.GetBeyond(), &q.Carry: c.GetCarry(), &q.CarryLeast: c.GetCarryLeast()} {
		if n != 0 {
			*to = Amount(m.Spell(n))
		}
	}
}

// quotaMeters returns the meters of the quotas and the stored ones, as they are once the files are applied.
func (spec *Manifest) quotaMeters(ctx context.Context, cfg Config, stored map[string]*cretov1.Counter) (map[string]limits.Meter, error) {
	names := mapSlice(spec.Quotas, func(q *Quota) string { return q.Meter })
	for _, c := range stored {
		names = append(names, c.GetMeter())
	}
	meters := map[string]limits.Meter{}
	for _, name := range slices.Compact(slices.Sorted(slices.Values(names))) {
		m, err := spec.catalog(ctx, cfg)(name)
		if err != nil {
			return nil, err
		}
		meters[name] = m
	}
	return meters, nil
}

// catalog returns the tenant's meters as they are once the files are applied.
func (spec *Manifest) catalog(ctx context.Context, cfg Config) limits.Catalog {
	return func(name string) (limits.Meter, error) {
		if spec.Meters[name] == nil {
			return limits.ReadMeter(ctx, cfg.Conn, cfg.Tenant, name)
		}
		b, err := spec.Meters[name].body(name, 1)
		if err != nil {
			return limits.Meter{}, err
		}
		return limits.Meter{Name: name, Definition: meterOf(b)}, nil
	}
}
