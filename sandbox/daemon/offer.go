package daemon

import (
	"bytes"
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/creto-systems/creto/internal/ctxtime"
	"github.com/creto-systems/creto/nhi"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	"github.com/creto-systems/creto/sandbox/kind"
)

// offerSettle is how long a server may take to learn of an offer.
const offerSettle = time.Second

// startingOfferInterval is how often a node repeats its offer while a sandbox is slow to start. The
// ledger moves the sandbox if it sees neither an offer nor the receipt for three times as long.
const startingOfferInterval = time.Second

// currentOffer returns what the node can run now. The caller holds n.mu.
func (n *Node) currentOffer() *kind.OfferBody {
	offer := &kind.OfferBody{Capacity: uint64(n.capacity()), TTL: int64(n.ttl()), Lease: int64(n.Config.Lease)}
	for _, d := range n.backends.drivers {
		offer.Classes = append(offer.Classes, d.Class())
	}
	for id, t := range n.templates {
		if t.image != nil {
			offer.Templates = append(offer.Templates, id)
		}
	}
	slices.SortFunc(offer.Templates, func(a, b nhi.Digest) int { return bytes.Compare(a[:], b[:]) })
	return offer
}

// capacity returns how many instances fit, even if all are of the largest template and use all
// their memory. The caller holds n.mu.
func (n *Node) capacity() int {
	if n.stopping {
		return 0
	}
	capacity := uint64(n.Config.Capacity)
	for _, t := range n.templates {
		if t.image != nil && n.memory > 0 {
			capacity = min(capacity, n.memory/t.body.Resources.Memory)
		}
	}
	return int(capacity)
}

func (n *Node) ttl() time.Duration {
	if n.TTL != 0 {
		return n.TTL
	}
	return max(n.Config.Lease, time.Duration(kind.MinNodeTTL))
}

// offer commits the node's current offer.
func (n *Node) offer(ctx context.Context) error {
	n.mu.Lock()
	offer := n.currentOffer()
	n.mu.Unlock()
	signed, err := n.sign(kind.Offer, nhi.ID{}, offer)
	if err != nil {
		return err
	}
	request := &cretov1.OfferSandboxesRequest{Tenant: n.Tenant[:], Envelope: signed.Message()}
	if _, err := cretov1.NewSandboxNodeServiceClient(n.Cluster).OfferSandboxes(ctx, request); err != nil {
		return err
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	n.offered, n.offeredAt = offer, time.Now()
	n.changed.notify()
	return nil
}

// untilOffer returns how long the last offer is good for. The caller holds n.mu.
func (n *Node) untilOffer() time.Duration {
	offer := n.currentOffer()
	switch {
	case offer.Capacity != n.offered.Capacity, !slices.Equal(offer.Templates, n.offered.Templates):
		return 0
	case n.state != nil && !n.state.GetRegistered():
		return offerSettle - time.Since(n.offeredAt)
	}
	wait := n.ttl()/3 - time.Since(n.offeredAt)
	starting := map[uint64]time.Time{}
	for claim, s := range n.sessions {
		if !isClosed(s.ready) && s.alive.Err() == nil {
			since := cmp.Or(n.starting[claim], time.Now())
			starting[claim] = since
			wait = min(wait, startingOfferInterval-min(time.Since(since), time.Since(n.offeredAt)))
		}
	}
	n.starting = starting
	return wait
}

// keepOffering renews the node's registration until ctx ends.
func (n *Node) keepOffering(ctx context.Context) {
	for retry := serverBackoff(); ctx.Err() == nil; {
		n.mu.Lock()
		wait, changed := n.untilOffer(), n.changed.next()
		n.mu.Unlock()
		if wait > 0 {
			select {
			case <-changed:
			case <-time.After(wait):
			case <-ctx.Done():
			}
		} else if err := n.offer(ctx); err == nil {
			retry.reset()
		} else if ctx.Err() == nil {
			n.Log.Warn("registration not renewed", "err", err)
			_ = ctxtime.Sleep(ctx, retry.next())
		}
	}
}
