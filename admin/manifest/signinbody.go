package manifest

import (
	access "github.com/creto-systems/creto/access/kind"
	"github.com/creto-systems/creto/nhi"
)

// Body returns the rules as Apply would store them in a tenant that has none.
func (s *SignIn) Body(account func(path string) nhi.ID) (*access.RulesBody, error) {
	want, _, err := s.resolve(new(SignIn))
	if err != nil {
		return nil, err
	}
	return want.body(account)
}
