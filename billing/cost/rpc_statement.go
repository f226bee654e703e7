package cost

import (
	"context"
	"maps"
	"slices"

	"google.golang.org/grpc"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/nhi"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// statementPageRows keeps a message below gRPC's default limit of 4 MiB.
const statementPageRows = 2000

// fillStatement answers a request for a statement.
func fillStatement(ctx context.Context, s *ledger.Snapshot, t ledger.Tenant, q Question, res *cretov1.QueryCostResponse) error {
	st, err := newStatement(ctx, s, t, q, res.GetRead().GetTimeNs())
	if err != nil {
		return err
	}
	keys := st.keys()
	if q.Progress == nil && len(keys) > MaxRows {
		return ErrLong
	}
	res.Statement, res.Exact, res.AtTimeOfUse = new(cretov1.StatementPage), st.whole, true
	res.Statement.SalesOnlyMeters = slices.Sorted(maps.Keys(st.sold))
	if !st.whole {
		res.Why = "adjustments may be missing, because retention has pruned the usage that they correct"
	}
	optional := func(id nhi.ID) []byte {
		if id.IsZero() {
			return nil
		}
		return id[:]
	}
	for _, k := range keys {
		n := &st.rows[k].numbers
		res.Statement.Rows = append(res.Statement.Rows, &cretov1.StatementRow{
			Day: k.day.String(), Teams: slices.Collect(slices.Chunk([]byte(k.teams), len(nhi.ID{}))), Person: optional(k.person), Agent: optional(k.agent),
			Product: k.product, Provider: k.provider, Model: k.model,
			InputTokens: n[inputTokens].String(), OutputTokens: n[outputTokens].String(),
			CachedTokens: n[cachedTokens].String(), CacheWriteTokens: n[cacheWriteTokens].String(),
			Amount: n[rowAmount].String(), Currency: k.currency, Unpriced: st.rows[k].unpriced,
			Correction: k.correction, CorrectedDay: k.corrected.String(), EstimatedPrice: st.rows[k].estimated,
		})
	}
	return nil
}

// pagedStatement divides the rows of a statement among several messages.
type pagedStatement struct {
	grpc.ServerStreamingServer[cretov1.QueryCostResponse]
}

// Send sends a response, after the rows that it has no room for.
func (p pagedStatement) Send(res *cretov1.QueryCostResponse) error {
	for st := res.GetStatement(); len(st.GetRows()) > statementPageRows; st.Rows = st.Rows[statementPageRows:] {
		page := &cretov1.StatementPage{Rows: st.Rows[:statementPageRows]}
		if err := p.ServerStreamingServer.Send(&cretov1.QueryCostResponse{Statement: page}); err != nil {
			return err
		}
	}
	return p.ServerStreamingServer.Send(res)
}
