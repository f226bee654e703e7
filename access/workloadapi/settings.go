package workloadapi

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"slices"

	"google.golang.org/grpc"

	"github.com/creto-systems/creto/access/change"
	"github.com/creto-systems/creto/access/workload"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/canon"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// Starters is how a workload identifies who starts its jobs, as a client reads and changes it.
type Starters struct {
	workload.StartersBody
	// CIUsers has the CI user of each of People. It is empty after an erasure.
	CIUsers []string
}

// ReadStarters reads the settings of a binding.
func ReadStarters(ctx context.Context, conn grpc.ClientConnInterface, tenant nhi.ID, b *cretov1.WorkloadBinding) (*Starters, error) {
	if b.GetStartersIndex() == 0 {
		return &Starters{StartersBody: workload.StartersBody{Name: b.GetName(), Required: true}}, nil
	}
	req := &cretov1.GetEventRequest{Tenant: tenant[:], Index: b.GetStartersIndex(), WithAddenda: true}
	r, err := cretov1.NewEventServiceClient(conn).GetEvent(ctx, req)
	if err != nil {
		return nil, err
	}
	event, err := nhi.DecodeEvent(r.GetEvent().GetPayload())
	if err != nil {
		return nil, err
	}
	s := new(Starters)
	for _, users := range r.GetEvent().GetAddenda() {
		if err := json.Unmarshal(users.GetData(), &s.CIUsers); err != nil {
			return nil, err
		}
	}
	return s, canon.Unmarshal(event.Body, &s.StartersBody)
}

// Equal reports whether two settings have the same effect.
func (s *Starters) Equal(other *Starters) bool {
	return s.Required == other.Required && slices.Equal(s.Claims, other.Claims) &&
		slices.Equal(s.People, other.People) && slices.Equal(s.CIUsers, other.CIUsers)
}

// Map says which person a CI user is.
func (s *Starters) Map(user string, person nhi.ID) {
	s.CIUsers = append(s.CIUsers, user)
	s.People = append(s.People, person)
}

// Submit replaces the workload's settings.
func (s *Starters) Submit(ctx context.Context, to change.Submitter) error {
	body := s.StartersBody
	body.Users = nhi.Digest{}
	var addenda []nhi.Addendum
	if len(s.CIUsers) > 0 {
		var users nhi.Addendum
		users.Data, _ = json.Marshal(s.CIUsers) // strings always have an encoding
		rand.Read(users.Salt[:])                // never fails
		body.Users = nhi.AddendumDigest(users)
		addenda = append(addenda, users)
	}
	return change.Submit(ctx, to, workload.KindStarters, nhi.ID{}, &body, addenda...)
}
