package domains

import (
	"bytes"
	"fmt"
	"maps"
	"slices"
	"sync"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/meter/ingest"
	meterkind "github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/authz"
)

// usageValues holds the maps of one policy context. Making them costs more than the decision.
type usageValues struct {
	context, quantities, dims map[string]authz.Value
	marker                    string // the value of meterkind.DimOmitted, which policies do not see
}

var spareUsage = sync.Pool{New: func() any { return newUsageValues() }}

func newUsageValues() *usageValues {
	u := &usageValues{quantities: make(map[string]authz.Value), dims: make(map[string]authz.Value)}
	u.context = map[string]authz.Value{"quantities": authz.Record(u.quantities), authz.KeyDims: authz.Record(u.dims)}
	return u
}

// recycle ends the use of the context that contextOf has returned.
func (u *usageValues) recycle() {
	clear(u.quantities)
	clear(u.dims)
	u.marker = ""
	spareUsage.Put(u)
}

// contextOf returns what an event says was used, for policies, and the external ID that it names. The
// context is nil if the event reports no usage.
func (u *usageValues) contextOf(ev *nhi.Event) (context map[string]authz.Value, external nhi.Digest) {
	switch ev.Kind {
	case meterkind.Usage:
		if b, err := meterkind.DecodeUsageBody(ev.Body); err == nil {
			for _, x := range b.Quantities {
				u.add(x.Meter, x.N)
			}
			for _, x := range b.Dims {
				u.addDim(x.Name, x.Value)
			}
			return u.context, external
		}
	case meterkind.ExternalUsage:
		if b, err := meterkind.DecodeExternalUsageBody(ev.Body); err == nil {
			for meter, n := range b.Quantities {
				u.add(meter, n)
			}
			for name, value := range b.Dims {
				u.addDim(name, value)
			}
			return u.context, b.External
		}
	}
	return nil, external
}

func (u *usageValues) add(meter string, n uint64) {
	u.quantities[meter] = authz.Long(int64(min(n, meterkind.MaxAmount)))
}

func (u *usageValues) addDim(name, value string) {
	if name == meterkind.DimOmitted {
		u.marker = value
		return
	}
	if name == meterkind.DimImported {
		return
	}
	key, _ := authz.ContextKey(name) // the request's validation rejects an unusable key
	if _, taken := u.dims[key]; taken {
		key = "" // two names with one encoding must not hide each other from a policy
	}
	u.dims[key] = authz.String(value)
}

// hasOmittedDims reports whether an event may be usage with dimensions in an addendum.
func hasOmittedDims(ev *nhi.Event) bool {
	return len(ev.Addenda) > 0 && bytes.Contains(ev.Body, []byte(meterkind.DimOmitted))
}

// addOmitted adds the dimensions that policies read and that only an addendum has. The verdict is
// then the same for an event that was signed before the policy was published.
func (u *usageValues) addOmitted(ev *nhi.Event, reads authz.DimensionReads, p ledger.Plaintext) error {
	marker := []meterkind.Dim{{Name: meterkind.DimOmitted, Value: u.marker}}
	isMissing := func(name string) bool {
		key, _ := authz.ContextKey(name)
		_, logged := u.dims[key]
		return !logged && meterkind.Omitted(marker, name)
	}
	if !reads.Whole && !slices.ContainsFunc(reads.Names, isMissing) {
		return nil
	}
	for _, digest := range ev.Addenda {
		addendum, err := p.Addendum(digest)
		if err != nil {
			return fmt.Errorf("read undeclared dimensions: %w", err)
		}
		dims := ingest.FromAddendum(addendum, reads.Names, reads.Whole)
		for _, name := range slices.Sorted(maps.Keys(dims)) {
			if isMissing(name) {
				u.addDim(name, dims[name])
			}
		}
	}
	return nil
}
