//go:build !js

package modelcall

import (
	"context"
	"fmt"
	"time"

	"google.golang.org/grpc"

	"github.com/creto-systems/creto/evidence/ledgerbody"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/canon"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// recovered is ledger.Recovered, which clients do not link.
const recovered = 2

// Gap is a time whose events a restore from a backup or a recovery from quorum loss has lost.
type Gap struct {
	Entry uint64    `json:"entry,string"` // index of the leaf that records it
	Cause string    `json:"cause"`        // "restore" or "recovery"
	From  time.Time `json:"from"`         // the last commit time that survived
	To    time.Time `json:"to"`           // when the log resumed
}

// Gaps returns the gaps that overlap the period [from, to), oldest first.
func Gaps(ctx context.Context, conn grpc.ClientConnInterface, tenant nhi.ID, from, to int64) ([]Gap, error) {
	var gaps []Gap
	for e, err := range AcceptedEvents(ctx, conn, tenant, &cretov1.EventFilter{Kind: ledgerbody.KindTenantRestored}, false) {
		if err != nil {
			return nil, err
		}
		var r ledgerbody.Restore
		if err := canon.Unmarshal(e.Payload, &r); err != nil {
			return nil, fmt.Errorf("read entry %d: %w", e.Leaf.Index, err)
		}
		gap := Gap{e.Leaf.Index, "restore", time.Unix(0, r.Cutoff).UTC(), time.Unix(0, r.Resumed).UTC()}
		if r.How == recovered {
			gap.Cause = "recovery"
		}
		if r.Cutoff < to && r.Resumed > from {
			gaps = append(gaps, gap)
		}
	}
	return gaps, nil
}
