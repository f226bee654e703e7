package cmdenv

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"golang.org/x/sync/errgroup"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	creto "github.com/creto-systems/creto/sdk/go"
)

// Personal is what the ledger keeps of a customer or an external id beside the log, sealed and erasable.
type Personal struct {
	Name        string   `json:"name,omitempty"`
	Email       string   `json:"email,omitempty"`
	Address     string   `json:"address,omitempty"`
	TaxID       string   `json:"tax_id,omitempty"`
	ExternalIDs []string `json:"external_ids,omitempty"`

	Erased bool `json:"-"` // there was something, and it is gone
}

// NameAddendum is the addendum that holds what somebody or something is called. It can be erased.
func NameAddendum(name string) []creto.EventOption { return (&Personal{Name: name}).Addendum() }

func (p *Personal) Addendum() []creto.EventOption {
	b, err := json.Marshal(p)
	if err != nil || string(b) == "{}" {
		return nil // strings always have an encoding
	}
	return []creto.EventOption{creto.WithAddendum(b)}
}

// PersonalOf fetches what was kept beside a leaf, if it still is there and the caller may see it. It is held against the digests that
// the event's signer signed.
func PersonalOf(ctx context.Context, cl *creto.Client, tenant []byte, index uint64) (Personal, error) {
	p, err := FetchPersonal(ctx, cl, tenant, index, nil)
	if c := status.Code(err); c == codes.PermissionDenied || c == codes.NotFound || c == codes.OutOfRange {
		return Personal{}, nil
	}
	return p, err
}

// RefuseToDrop is for a caller who changes a customer and may not read addenda. The new leaf replaces the one at index, so it refuses
// unless it can see that nothing stands beside that.
func RefuseToDrop(ctx context.Context, cl *creto.Client, tenant []byte, index uint64, customer string) error {
	r, err := cretov1.NewEventServiceClient(cl).GetEvent(ctx, &cretov1.GetEventRequest{Tenant: tenant, Index: index})
	switch code := status.Code(err); {
	case code == codes.NotFound, code == codes.OutOfRange, err == nil && r.GetEvent().GetAddendaState() != "present":
		return nil
	case err != nil && code != codes.PermissionDenied:
		return err
	}
	return &Failure{
		Code: ExitRefused, Err: fmt.Errorf("changing customer %s would drop its name, addresses and tax id, which you may not read", customer),
		Hints: []string{"use a read token whose role has event.addenda; `creto role show` lists the roles"},
	}
}

// FetchPersonal fetches what stands beside a leaf whose event names an id; nothing, if it is about somebody else.
func FetchPersonal(ctx context.Context, cl *creto.Client, tenant []byte, index uint64, id []byte) (p Personal, err error) {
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
			return p, &Failure{Code: ExitSignature, Err: fmt.Errorf("leaf %d: the server shows an addendum that nobody has signed", index)}
		}
		if json.Unmarshal(ad.Data, &p) == nil {
			return p, nil
		}
	}
	p.Erased = len(ev.Addenda) > 0
	return p, nil
}

// WithNames writes into rows what each is called: what stands beside the leaf that at returns. Where the caller may not see it, it stays empty.
func WithNames[T Identified](ctx context.Context, env *Env, cl *creto.Client, tenant []byte, rows []T, at func(*T) (leaf Count, into *string)) error {
	return WithPersonal(ctx, env, cl, tenant, rows, func(row *T) (Count, func(Personal)) {
		leaf, into := at(row)
		return leaf, func(p Personal) { *into = p.Name }
	})
}

// WithPersonal is withNames for all that stands beside the leaf.
func WithPersonal[T Identified](ctx context.Context, env *Env, cl *creto.Client, tenant []byte, rows []T, at func(*T) (leaf Count, set func(Personal))) error {
	if env.Settings.Quiet {
		return nil // only ids are shown
	}
	g, ctx := errgroup.WithContext(ctx)
	g.SetLimit(8)
	for i := range rows {
		leaf, set := at(&rows[i])
		id, err := nhi.ParseID(rows[i].QuietID())
		if err != nil {
			return err
		}
		g.Go(func() error {
			p, err := FetchPersonal(ctx, cl, tenant, uint64(leaf), id[:])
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

// Complete takes over from have what p leaves out, and returns the names of the fields in which it says something else.
func (p *Personal) Complete(have Personal) (differ []string) {
	for _, f := range []struct {
		name string
		want *string
		have string
	}{{"name", &p.Name, have.Name}, {"email", &p.Email, have.Email}, {"address", &p.Address, have.Address}, {"tax_id", &p.TaxID, have.TaxID}} {
		if *f.want = cmp.Or(*f.want, f.have); *f.want != f.have {
			differ = append(differ, f.name)
		}
	}
	return differ
}

// ExternalDigests returns what the ledger knows external ids by, in order, beside those it has already.
func ExternalDigests(tenant nhi.ID, texts []string, known ...nhi.Digest) []nhi.Digest {
	for _, t := range texts {
		known = append(known, kind.External(tenant, kind.ExternalCustomer, t))
	}
	slices.SortFunc(known, func(a, b nhi.Digest) int { return bytes.Compare(a[:], b[:]) })
	return slices.Compact(known)
}

// Buyer is what an invoice says about who is billed, a line for each.
func (p *Personal) Buyer() string {
	return strings.Join(slices.DeleteFunc([]string{p.Name, p.Address, p.TaxID}, func(s string) bool { return s == "" }), "\n")
}
