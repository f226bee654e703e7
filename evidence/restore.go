package evidence

import (
	"fmt"
	"strings"
	"time"

	"github.com/creto-systems/creto/evidence/ledgerbody"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/nhi/canon"
)

// Restore is a leaf that records a restore from a backup or a recovery from quorum loss. A log that
// has one is complete, but may lack events that the cluster had acknowledged.
type Restore struct {
	Index  uint64 `json:"index,string"`
	Kind   string `json:"kind"`
	Time   string `json:"time"`
	Cutoff string `json:"cutoff,omitempty"` // only in a tenant's log that was exported with payloads
}

// Headline describes the restore in one line.
func (r Restore) Headline() string {
	lost := "events before it may have been lost"
	if r.Cutoff != "" {
		lost = "events between " + r.Cutoff + " and the restore were lost, if there were any"
	}
	return fmt.Sprintf("Leaf %d (%s, %s) records a restore or recovery: %s.", r.Index, r.Kind, r.Time, lost)
}

type visitFunc = func(leaf *verify.Leaf, raw, payload []byte) error

// collectRestores returns a visitor that appends to list and then calls next, which may be nil.
func collectRestores(list *[]Restore, next visitFunc) visitFunc {
	format := func(ns int64) string { return time.Unix(0, ns).UTC().Format(time.RFC3339) }
	return func(leaf *verify.Leaf, raw, payload []byte) error {
		switch leaf.Kind {
		case ledgerbody.KindRestored, ledgerbody.KindRecovered, ledgerbody.KindTenantRestored:
			if leaf.Outcome.Code != verify.OutcomeAccepted {
				break
			}
			r := Restore{Index: leaf.Index, Kind: strings.Clone(leaf.Kind), Time: format(leaf.Time)}
			var body ledgerbody.Restore
			if leaf.Kind == ledgerbody.KindTenantRestored && canon.Unmarshal(payload, &body) == nil {
				r.Cutoff = format(body.Cutoff)
			}
			*list = append(*list, r)
		}
		if next == nil {
			return nil
		}
		return next(leaf, raw, payload)
	}
}
