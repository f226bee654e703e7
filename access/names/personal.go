package names

import (
	"bytes"
	"cmp"
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"

	"google.golang.org/grpc"

	"github.com/creto-systems/creto/nhi"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	creto "github.com/creto-systems/creto/sdk/go"
)

// ErrUnsigned reports an addendum whose digest is not in the signed event.
var ErrUnsigned = errors.New("the server returned an addendum that the event's signature does not cover")

// Personal is the personal data in an event's addendum, which is encrypted and erasable.
type Personal struct {
	Name        string   `json:"name,omitempty"`
	Email       string   `json:"email,omitempty"`
	Address     string   `json:"address,omitempty"`
	TaxID       string   `json:"tax_id,omitempty"`
	ExternalIDs []string `json:"external_ids,omitempty"`
	// Details are the fields that an application has set through the sign-up API, by their names there.
	Details map[string]string `json:"details,omitempty"`
	// SignInEmail is the identity provider's claim at a person's first sign-in. The person may have
	// chosen it, so it can receive mail, but must never identify anybody.
	SignInEmail string `json:"sign_in_email,omitempty"`

	Erased bool `json:"-"` // there was something, and it is gone
}

// Addendum returns the option that attaches p to an event, or nil if p is empty.
func (p *Personal) Addendum() []creto.EventOption {
	b, err := json.Marshal(p)
	if err != nil || string(b) == "{}" {
		return nil // strings always have an encoding
	}
	return []creto.EventOption{creto.WithAddendum(b)}
}

// Complete takes over from have what p leaves out, and returns the names of the fields in which it says something else.
func (p *Personal) Complete(have Personal) (differ []string) {
	p.Details = have.Details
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

// Buyer is what an invoice says about who is billed, a line for each.
func (p *Personal) Buyer() string {
	return strings.Join(slices.DeleteFunc([]string{p.Name, p.Address, p.TaxID}, func(s string) bool { return s == "" }), "\n")
}

// Fetch reads the personal data of the event at index and checks it against the signed digests.
// The result is empty if id is set and the event does not mention it.
func Fetch(ctx context.Context, cl grpc.ClientConnInterface, tenant []byte, index uint64, id []byte) (p Personal, err error) {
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
			return p, fmt.Errorf("leaf %d: %w", index, ErrUnsigned)
		}
		if json.Unmarshal(ad.Data, &p) == nil {
			return p, nil
		}
	}
	p.Erased = len(ev.Addenda) > 0
	return p, nil
}

// NewAddendum returns the addendum that names what its event creates.
func NewAddendum(name string) nhi.Addendum {
	var a nhi.Addendum
	a.Data, _ = json.Marshal(Personal{Name: name}) // strings always have an encoding
	rand.Read(a.Salt[:])                           // never fails
	return a
}
