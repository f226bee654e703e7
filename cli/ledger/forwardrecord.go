package ledger

import (
	"fmt"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/creto-systems/creto/cli/cmdenv"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/meter/aggregate"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	creto "github.com/creto-systems/creto/sdk/go"
)

// forwardRecord is the value of a Kafka message. JSON names are a contract.
type forwardRecord struct {
	eventView
	Payer        string            `json:"payer,omitempty"` // the account that was charged
	Customer     string            `json:"customer,omitempty"`
	Subscription string            `json:"subscription,omitempty"`
	External     string            `json:"external_digest,omitempty"`
	Dimensions   map[string]string `json:"dimensions,omitempty"`
	// Items divides the quantities of a model call that was billed for several models.
	Items []forwardItem `json:"items,omitempty"`
}

type forwardItem struct {
	Quantities map[string]cmdenv.Count `json:"quantities"`
	Dimensions map[string]string       `json:"dimensions"`
}

// addUsage adds the payer and dimensions of accepted usage. A reversal gets those of the event that
// it reverses, which fetch returns. Fields whose source has been pruned stay empty.
func (r *forwardRecord) addUsage(p *cretov1.EventView, fetch func(index uint64) (*cretov1.EventView, error)) error {
	if r.Reverses != nil {
		r.Payer = r.Account
		var err error
		if p, err = fetch(uint64(*r.Reverses)); creto.NotFound(err) || status.Code(err) == codes.OutOfRange {
			return nil
		} else if err != nil {
			return err
		}
	}
	if err := r.readUsage(p); err != nil {
		return fmt.Errorf("read event %d: %w", p.GetIndex(), err)
	}
	return nil
}

func (r *forwardRecord) readUsage(p *cretov1.EventView) error {
	leaf, err := verify.DecodeLeaf(p.GetLeaf())
	if err != nil || !leaf.Outcome.Code.Accepted() {
		return err
	}
	switch {
	case leaf.Kind == kind.ExternalUsage && len(p.GetDetail()) > 0:
		_, detail, err := creto.OpenDetail(leaf.Outcome.Code, p.GetDetail())
		if err != nil {
			return err
		}
		c, err := kind.DecodeCharged(detail)
		if err != nil {
			return err
		}
		r.Payer, r.Customer, r.Subscription = cmdenv.IDOf(c.Account[:]), cmdenv.IDOf(c.Customer[:]), cmdenv.IDOf(c.Subscription[:])
	case leaf.Kind != kind.ExternalUsage && kind.Reversible(leaf.Kind), kind.IsCallUsage(leaf.Kind), leaf.Kind == kind.MessageSend:
		r.Payer = cmdenv.IDOf(leaf.Account[:])
	}
	if len(p.GetPayload()) > 0 && kind.IsCallUsage(leaf.Kind) {
		b, err := kind.ReadCallUsage(leaf, p.GetPayload())
		if err != nil {
			return err
		}
		r.Dimensions = b.Dims
		for _, item := range b.Items {
			quantities := map[string]cmdenv.Count{}
			for _, q := range aggregate.ItemLeaf(leaf, item).Quantities {
				quantities[q.Meter] = cmdenv.Count(q.N)
			}
			r.Items = append(r.Items, forwardItem{quantities, item.Dims})
		}
		return nil
	}
	if len(p.GetPayload()) == 0 || leaf.Kind != kind.Usage && leaf.Kind != kind.ExternalUsage {
		return nil
	}
	ev, err := nhi.DecodeEvent(p.GetPayload())
	if err != nil {
		return err
	}
	if leaf.Kind == kind.ExternalUsage {
		b, err := kind.DecodeExternalUsageBody(ev.Body)
		if err != nil {
			return err
		}
		r.External, r.Dimensions = cmdenv.HashOf(b.External[:]), b.Dims
		return nil
	}
	b, err := kind.DecodeUsageBody(ev.Body)
	if err != nil {
		return err
	}
	r.Dimensions = make(map[string]string, len(b.Dims))
	for _, d := range b.Dims {
		r.Dimensions[d.Name] = d.Value
	}
	return nil
}
