package manifest

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/creto-systems/creto/internal/yamlfile"
	"github.com/creto-systems/creto/meter/limits"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// amounts returns a quota's amounts by key. One that is omitted can be nil.
func (q *Quota) amounts() map[string]*uint64 {
	return map[string]*uint64{"limit": q.Limit, "each": q.Each, "burst": &q.Burst, "beyond": &q.Beyond, "carry": &q.Carry, "carry_least": &q.CarryLeast}
}

// unitAmounts are the amounts in a meter's unit that one file has, by the quota's position and key.
type unitAmounts map[int]map[string]limits.Amount

// collect returns the option that fills the map while a file is decoded.
func (u unitAmounts) collect() yamlfile.Option {
	return yamlfile.Units(func(path, text string) bool {
		var i int
		var key string
		if _, err := fmt.Sscanf(path, "quotas[%d].%s", &i, &key); err != nil {
			return false
		}
		a, err := limits.ParseAmount(key, text)
		if _, isAmount := new(Quota).amounts()[key]; !isAmount || err != nil || a.Plain() {
			return false
		}
		if u[i] == nil {
			u[i] = map[string]limits.Amount{}
		}
		u[i][key] = a
		return true
	})
}

// resolveAmounts stores the amounts that are in the meter's unit, and returns the doubts about the others.
func (q *Quota) resolveAmounts(m limits.Meter) (doubts []string, err error) {
	amounts := q.amounts()
	for _, key := range slices.Sorted(maps.Keys(amounts)) {
		if a, inUnit := q.inUnit[key]; inUnit {
			if *amounts[key], err = a.Stored(m); err != nil {
				return nil, err
			}
		} else if n := amounts[key]; n != nil && q.Budget == "" && m.Doubt(key, *n) != "" {
			doubts = append(doubts, m.Doubt(key, *n))
		}
	}
	q.resolved = true
	return doubts, nil
}

// quotaMeters returns the meters of the quotas and the stored ones, as they are once the files are applied.
func (spec *Manifest) quotaMeters(ctx context.Context, cfg Config, stored map[string]*cretov1.Counter) (map[string]limits.Meter, error) {
	names := mapSlice(spec.Quotas, func(q *Quota) string { return q.Meter })
	for _, c := range stored {
		names = append(names, c.GetMeter())
	}
	meters := map[string]limits.Meter{}
	for _, name := range slices.Compact(slices.Sorted(slices.Values(names))) {
		if spec.Meters[name] == nil {
			m, err := limits.ReadMeter(ctx, cfg.Conn, cfg.Tenant, name)
			if err != nil {
				return nil, err
			}
			meters[name] = m
			continue
		}
		b, err := spec.Meters[name].body(name, 1)
		if err != nil {
			return nil, err
		}
		meters[name] = limits.Meter{Name: name, Definition: meterOf(b)}
	}
	return meters, nil
}
