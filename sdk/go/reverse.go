package creto

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/creto-systems/creto/internal/paging"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// Reversal is a report of usage that was taken back.
type Reversal struct {
	kind.Reversed
	Index      uint64 // of the reversing leaf
	Account    nhi.ID // that had been charged
	Quantities []Quantity
}

// Reverse takes back what the leaf at an index reports as used. It reads the tenant's log, and is signed by the tenant's authority or
// under a link that names usage.reverse on the root account. A second reversal of the same leaf is refused.
func (a *Agent) Reverse(ctx context.Context, index uint64, reason string, opts ...EventOption) (*Reversal, error) {
	leaf, account, err := a.report(ctx, index)
	if err != nil {
		return nil, err
	}
	body, err := kind.ReverseBody{Index: index, Reason: reason}.Encode()
	if err != nil {
		return nil, fmt.Errorf("make reversal: %w", err)
	}
	r, err := a.Do(ctx, kind.Reverse, body, append(slices.Clip(opts), WithAccount(account))...)
	if err != nil {
		return nil, err
	}
	done, err := kind.DecodeReversed(r.Detail)
	if err != nil {
		return nil, fmt.Errorf("read answer: %w", err)
	}
	return &Reversal{Reversed: *done, Index: r.Index, Account: account, Quantities: leaf.Quantities}, nil
}

// report returns a leaf and the account that it was charged to.
func (a *Agent) report(ctx context.Context, index uint64) (leaf *verify.Leaf, account nhi.ID, err error) {
	r, err := cretov1.NewEventServiceClient(a.c.Client).GetEvent(ctx, &cretov1.GetEventRequest{Tenant: a.c.Tenant[:], Index: index, WithoutSignature: true})
	if err != nil {
		return nil, account, err
	}
	if leaf, err = verify.DecodeLeaf(r.GetEvent().GetLeaf()); err != nil {
		return nil, account, fmt.Errorf("read leaf %d: %w", index, err)
	}
	switch {
	case leaf.Lease != nil:
		l, err := cretov1.NewMeterServiceClient(a.c.Client).GetLease(ctx, &cretov1.GetLeaseRequest{Tenant: a.c.Tenant[:], LeaseId: leaf.Lease.ID})
		copy(account[:], l.GetAccount())
		return leaf, account, err
	case leaf.Kind == kind.ExternalUsage && leaf.Outcome.Code.Accepted():
		c, err := kind.DecodeCharged(r.GetEvent().GetDetail())
		if err != nil {
			return nil, account, fmt.Errorf("read detail of leaf %d: %w", index, err)
		}
		return leaf, c.Account, nil
	}
	return leaf, cmp.Or(leaf.Account, a.c.Tenant), nil
}

// EachAccepted calls fn, in order, with the accepted leaves of a kind among [from, to) and their payloads; to 0 = up to now.
func (c *Client) EachAccepted(ctx context.Context, tenant nhi.ID, name string, from, to uint64, fn func(leaf *verify.Leaf, payload []byte) error) error {
	req := &cretov1.ListEventsRequest{Tenant: tenant[:], Filter: &cretov1.EventFilter{Kind: name, FromIndex: from, ToIndex: to}, WithPayload: true, WithoutSignatures: true}
	for e, err := range paging.Items(ctx, cretov1.NewEventServiceClient(c).ListEvents, req, (*cretov1.ListEventsResponse).GetEvents) {
		if err != nil {
			return err
		}
		leaf, err := verify.DecodeLeaf(e.GetLeaf())
		if err != nil {
			return fmt.Errorf("read leaf %d: %w", e.GetIndex(), err)
		}
		if leaf.Outcome.Code.Accepted() {
			if err := fn(leaf, e.GetPayload()); err != nil {
				return err
			}
		}
	}
	return nil
}
