package usageapi

import (
	"context"
	"fmt"
	"strconv"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/meter/budgets"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// meters are those that a request's callers have written amounts of, by name.
type meters map[string]budgets.APIMeter

// isConverted reports whether a proxy has made usage from an event, with the meters' scales.
func isConverted(u *cretov1.Usage) bool { return len(u.GetIntent()) > 0 }

// readMeters reads this node's own state, unless an amount is refused because of it.
func (s *Service) readMeters(ctx context.Context, tenant nhi.ID, usage []*cretov1.Usage) (meters, error) {
	var found meters
	for _, u := range usage {
		for _, q := range u.GetQuantities() {
			if needsMeter := !isConverted(u) || q.GetAmount() != ""; needsMeter && kind.CheckMeter(q.GetMeter()) == nil {
				if found == nil {
					found = make(meters)
				}
				found[q.GetMeter()] = budgets.APIMeter{}
			}
		}
	}
	if found == nil {
		return nil, nil
	}
	read := func(v ledger.View, _ *cretov1.ReadInfo) error {
		for name := range found {
			found[name] = budgets.APIMeterOf(v, name)
		}
		return nil
	}
	err := s.View(ctx, tenant, cretov1.Consistency_CONSISTENCY_STALE, read)
	if err == nil && found.lackDefinition(usage) {
		err = s.View(ctx, tenant, cretov1.Consistency_CONSISTENCY_LINEARIZABLE, read)
	}
	return found, err
}

func (ms meters) lackDefinition(usage []*cretov1.Usage) bool {
	for _, u := range usage {
		for _, q := range u.GetQuantities() {
			if q.GetAmount() != "" && ms[q.GetMeter()].Definition == nil {
				return true
			}
		}
	}
	return false
}

// convert sets n of each quantity to the integer that the ledger stores.
func (ms meters) convert(u *cretov1.Usage) (err error) {
	for _, q := range u.GetQuantities() {
		m, ok := ms[q.GetMeter()]
		switch {
		case !ok: // the event's encoder reports an invalid name
		case q.GetAmount() != "" && q.GetN() != 0:
			return fmt.Errorf("the quantity of %s has both n and amount; set only one", m.Name)
		case q.GetAmount() != "":
			if q.N, err = m.Parse(q.GetAmount()); err != nil {
				return err
			}
		case m.Definition.GetScale() > 0 && !isConverted(u):
			if _, err := m.Parse(strconv.FormatUint(q.GetN(), 10)); err != nil {
				return fmt.Errorf("%w; send it in the field amount instead of n", err)
			}
		}
	}
	return nil
}
