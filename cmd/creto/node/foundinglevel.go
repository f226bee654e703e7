package node

import (
	"context"
	"strconv"

	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"

	"github.com/creto-systems/creto/internal/ops/doctor"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/verify"
)

// sendFoundingLevel tells the caller at which feature level the cluster was created. The system log
// begins with the genesis, followed by one leaf for each level above the first.
func sendFoundingLevel(ctx context.Context, snap *ledger.Snapshot) {
	founding := uint64(1)
	for ; founding < uint64(snap.Active()); founding++ {
		raw, err := snap.Leaf(ledger.SystemSlot, founding)
		if err != nil {
			return // without the header, the caller assumes the active level
		}
		leaf, err := verify.DecodeLeaf(raw)
		if err != nil {
			return
		}
		if leaf.Kind != ledger.KindVersion {
			break
		}
	}
	header := metadata.Pairs(doctor.FoundingLevelHeader, strconv.FormatUint(founding, 10))
	_ = grpc.SetHeader(ctx, header) // fails for callers in this process
}
