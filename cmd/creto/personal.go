package main

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"slices"

	"golang.org/x/sync/errgroup"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/creto-systems/creto/nhi"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	creto "github.com/creto-systems/creto/sdk/go"
)

// personal is what the ledger keeps of a customer or an external id beside the log, sealed and erasable.
type personal struct {
	Name        string   `json:"name,omitempty"`
	Email       string   `json:"email,omitempty"`
	Address     string   `json:"address,omitempty"`
	TaxID       string   `json:"tax_id,omitempty"`
	ExternalIDs []string `json:"external_ids,omitempty"`

	erased bool `json:"-"` // there was something, and it is gone
}

// nameAddendum is the addendum that holds what somebody or something is called. It can be erased.
func nameAddendum(name string) []creto.EventOption { return (&personal{Name: name}).addendum() }

func (p *personal) addendum() []creto.EventOption {
	b, err := json.Marshal(p)
	if err != nil || string(b) == "{}" {
		return nil // strings always have an encoding
	}
	return []creto.EventOption{creto.WithAddendum(b)}
}

// personalOf fetches what was kept beside a leaf, if it still is there and the caller may see it. It is held against the digests that
// the event's signer signed.
func personalOf(ctx context.Context, cl *creto.Client, tenant []byte, index uint64) (personal, error) {
	p, err := beside(ctx, cl, tenant, index, nil)
	if c := status.Code(err); c == codes.PermissionDenied || c == codes.NotFound || c == codes.OutOfRange {
		return personal{}, nil
	}
	return p, err
}

// refuseToDrop is for a caller who changes a customer and may not read addenda. The new leaf replaces the one at index, so it refuses
// unless it can see that nothing stands beside that.
func refuseToDrop(ctx context.Context, cl *creto.Client, tenant []byte, index uint64, customer string) error {
	r, err := cretov1.NewEventServiceClient(cl).GetEvent(ctx, &cretov1.GetEventRequest{Tenant: tenant, Index: index})
	switch code := status.Code(err); {
	case code == codes.NotFound, code == codes.OutOfRange, err == nil && r.GetEvent().GetAddendaState() != "present":
		return nil
	case err != nil && code != codes.PermissionDenied:
		return err
	}
	return &failure{
		code: exitRefused, err: fmt.Errorf("changing customer %s would drop its name, addresses and tax id, which you may not read", customer),
		hints: []string{"use a read token whose role has event.addenda; `creto role show` lists the roles"},
	}
}

// beside fetches what stands beside a leaf whose event names an id; nothing, if it is about somebody else.
func beside(ctx context.Context, cl *creto.Client, tenant []byte, index uint64, id []byte) (p personal, err error) {
	r, err := cretov1.NewEventServiceClient(cl).GetEvent(ctx, &cretov1.GetEventRequest{Tenant: tenant, Index: index, WithAddenda: true})
	if err != nil {
		return p, err
	}
	ev, err := nhi.DecodeEvent(r.GetEvent().GetPayload())
	if err != nil {
		return p, fmt.Errorf("read leaf %d: %w", index, err)
	}
	if !bytes.Contains(ev.Body, id) {
		return p, nil
	}
	for _, a := range r.GetEvent().GetAddenda() {
		ad := nhi.Addendum{Data: a.GetData()}
		if copy(ad.Salt[:], a.GetSalt()); !slices.Contains(ev.Addenda, nhi.AddendumDigest(ad)) {
			return p, &failure{code: exitSignature, err: fmt.Errorf("leaf %d: the server shows an addendum that nobody has signed", index)}
		}
		if json.Unmarshal(ad.Data, &p) == nil {
			return p, nil
		}
	}
	p.erased = len(ev.Addenda) > 0
	return p, nil
}

// withNames writes into rows what each is called: what stands beside the leaf that at returns. Where the caller may not see it, it stays empty.
func withNames[T identified](ctx context.Context, a *app, cl *creto.Client, tenant []byte, rows []T, at func(*T) (leaf count, into *string)) error {
	return withPersonal(ctx, a, cl, tenant, rows, func(row *T) (count, func(personal)) {
		leaf, into := at(row)
		return leaf, func(p personal) { *into = p.Name }
	})
}

// withPersonal is withNames for all that stands beside the leaf.
func withPersonal[T identified](ctx context.Context, a *app, cl *creto.Client, tenant []byte, rows []T, at func(*T) (leaf count, set func(personal))) error {
	if a.settings.quiet {
		return nil // only ids are shown
	}
	g, ctx := errgroup.WithContext(ctx)
	g.SetLimit(8)
	for i := range rows {
		leaf, set := at(&rows[i])
		id, err := nhi.ParseID(rows[i].quietID())
		if err != nil {
			return err
		}
		g.Go(func() error {
			p, err := beside(ctx, cl, tenant, uint64(leaf), id[:])
			set(p)
			if c := status.Code(err); c == codes.NotFound || c == codes.OutOfRange {
				return nil // pruned
			}
			return err
		})
	}
	if err := g.Wait(); status.Code(err) != codes.PermissionDenied {
		return err
	}
	return nil
}
