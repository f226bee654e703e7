package usageapi

import (
	"context"
	"encoding/hex"
	"maps"
	"math"
	"strconv"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/meter"
	"github.com/creto-systems/creto/meter/customer"
	"github.com/creto-systems/creto/meter/dimension"
	"github.com/creto-systems/creto/meter/ingest"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// This file recognizes a live event that was imported before. Only the node that receives an event
// has its ID, so the node marks the event with kind.DimImported. Apply compares other events by content.

// importView reads the state of a tenant that has imports. It is nil for other tenants.
type importView func(fn func(ledger.View) error) error

// importsOf reads this node's own state, so that usage never waits for the leader twice.
func (s *Service) importsOf(ctx context.Context, tenant nhi.ID) (found importView, err error) {
	view := func(fn func(ledger.View) error) error {
		return s.View(ctx, tenant, cretov1.Consistency_CONSISTENCY_STALE, func(v ledger.View, _ *cretov1.ReadInfo) error { return fn(v) })
	}
	err = view(func(v ledger.View) error {
		if v.Active() >= level.ImportedRepeats {
			meter.ScanImports(v, "", 0, math.MaxInt64, func(uint64) bool {
				found = view
				return false
			})
		}
		return nil
	})
	return found, err
}

// marker returns kind.DimImported for an event that repeats an import, and otherwise nil.
func (view importView) marker(e *nhi.Event, u *cretov1.Usage, logged []kind.Dim) (marker []kind.Dim, err error) {
	if view == nil || len(logged) >= kind.MaxDims {
		return nil, nil
	}
	err = view(func(v ledger.View) error {
		for _, key := range importKeys(v, u) {
			if index, ok := meter.LookupImport(v, key); ok && repeats(v, index, e, u, logged) {
				marker = []kind.Dim{{Name: kind.DimImported, Value: strconv.FormatUint(index, 10)}}
				break
			}
		}
		return nil
	})
	return marker, err
}

// importKeys returns the keys under which usage can have been imported: its own, and that of a row
// without a source.
func importKeys(v ledger.View, u *cretov1.Usage) []nhi.Digest {
	if !isConverted(u) {
		return sourcelessKey(u.GetId())
	}
	keys := decodeKey(u.GetId())
	// Decoding the addendum is slow, so it waits for an import of the same time.
	meter.ScanImports(v, "", u.GetTimeNs(), u.GetTimeNs()+1, func(uint64) bool {
		if stored := ingest.DecodeStored(u.GetAddendum()); stored != nil {
			keys = append(keys, sourcelessKey(stored.Event.ID)...)
		}
		return false
	})
	return keys
}

func sourcelessKey(id string) []nhi.Digest {
	return decodeKey((&ingest.Event{Format: ingest.CloudEvents, ID: id}).Key())
}

func decodeKey(text string) []nhi.Digest {
	if key, err := hex.DecodeString(text); err == nil && len(key) == len(nhi.Digest{}) {
		return []nhi.Digest{nhi.Digest(key)}
	}
	return nil
}

// repeats reports whether the import at an index stands, and has an event's account, amounts and
// dimensions. An import of anything else under its ID must not keep the event from being billed.
func repeats(v ledger.View, index uint64, e *nhi.Event, u *cretov1.Usage, logged []kind.Dim) bool {
	imported, ok := v.Leaf(index)
	if !ok || imported.TakenBackBy != 0 {
		return false
	}
	account := e.Account
	if b, err := kind.DecodeExternalUsageBody(e.Body); err == nil && e.Kind == kind.ExternalUsage {
		account, _ = customer.AccountOf(v, b.External)
	}
	quantities, dims := make(map[string]uint64), make(map[string]string)
	for _, q := range u.GetQuantities() {
		quantities[q.GetMeter()] = q.GetN()
	}
	for _, d := range logged {
		dims[d.Name] = d.Value
	}
	b, err := kind.ReadImport(index, imported.Event)
	return err == nil && imported.Account == account && maps.Equal(b.Quantities, quantities) && dimension.Agree(b.Dims, dims)
}
