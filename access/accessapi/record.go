package accessapi

import (
	"context"
	"errors"

	"github.com/creto-systems/creto/access/kind"
	"github.com/creto-systems/creto/nhi"
)

// Record commits an event for SCIM provisioning. It reports a conflict with a concurrent change.
func (s *Service) Record(ctx context.Context, tenant nhi.ID, body kind.Body, addenda ...nhi.Addendum) (conflict bool, err error) {
	_, err = s.submit(ctx, tenant, body, addenda...)
	return errors.Is(err, errConflict), err
}

// NamePerson returns the name of a new person with a provider's label.
func (s *Service) NamePerson(ctx context.Context, tenant nhi.ID, label string, human nhi.ID) (string, error) {
	return s.freeName(ctx, tenant, personName(label), human)
}

// SimilarPeople is MatchPeople in a tenant's current state.
func (s *Service) SimilarPeople(ctx context.Context, tenant nhi.ID, labels ...string) (people []nhi.ID, err error) {
	candidates, err := s.cfg.Namesakes(ctx, tenant, labels...)
	if err != nil || len(candidates) == 0 {
		return nil, err
	}
	err = s.cfg.Read(ctx, tenant, func(state State) error {
		people = MatchPeople(state, candidates, labels...)
		return nil
	})
	return people, err
}
