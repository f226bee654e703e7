package report

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/creto-systems/creto/evidence/modelcall"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/meter/money"
	"github.com/creto-systems/creto/nhi"
)

// Call is a model call.
type Call struct {
	*modelcall.Record
	Agent, Owner, Account, Model string
	OwnerID                      nhi.ID
	Started                      int64  // ns
	Duration                     string // empty unless the gateway saw the call end
	Cost, MaxCost                string // Cost is empty while the maximum is held
	Usage                        []string
}

// Call reads a model call. The error matches modelcall.ErrNotCall for an unused spare reservation.
func (r *Reader) Call(ctx context.Context, id uint64) (*Call, error) {
	record, err := modelcall.Get(ctx, r.conn, r.tenant, id)
	if err != nil {
		return nil, err
	}
	if record.Status == modelcall.Unused {
		return nil, modelcall.ErrNotCall
	}
	leaf, held := record.Leaf, record.Reservation
	c := &Call{
		Record: record, Agent: r.identityName(ctx, leaf.Agent), Account: r.accountName(ctx, leaf.Account), Model: held.Model,
		Started: max(leaf.Time, record.Sent), MaxCost: money.Format(held.MaxCost, held.Currency),
	}
	if links := r.chain(ctx, leaf.Link); len(links) > 0 {
		c.OwnerID = nhi.ID(links[0].GetIssuer())
		c.Owner = r.identityName(ctx, c.OwnerID)
	}
	if end := record.End; end != nil && end.Unresolved {
		c.Usage = quantitiesInWords(end.Reported)
	} else if end != nil {
		c.Model, c.Cost, c.Usage = cmp.Or(end.Dims[kind.DimModel], c.Model), money.Format(end.Cost, held.Currency), quantitiesInWords(end.Quantities)
		if c.Started = min(c.Started, record.EndLeaf.Time); record.Status != modelcall.Resolved { // the gateway's clock may be ahead
			c.Duration = fmt.Sprintf("%.2f seconds", time.Duration(record.EndLeaf.Time-c.Started).Seconds())
		}
	}
	return c, nil
}
