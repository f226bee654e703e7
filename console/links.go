package console

import (
	"fmt"

	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/authz/roles"
)

// linkTarget parses the ID that a template passed as an nhi.ID or as text.
func linkTarget(id any) (nhi.ID, bool) {
	target, err := nhi.ParseID(fmt.Sprint(id))
	return target, err == nil && !target.IsZero()
}

// OpensAgent reports whether the person can open an agent's page.
func (s *session) OpensAgent(id any) bool {
	agent, ok := linkTarget(id)
	if !ok || !s.OwnOnly(roles.IdentityRead) {
		return ok && s.Opens("agents")
	}
	own := s.own()
	return own != nil && own.Agents[agent]
}

// OpensPerson reports whether the person can open somebody's page.
func (s *session) OpensPerson(id any) bool {
	_, ok := linkTarget(id)
	return ok && s.Opens("people")
}

// OpensAccount reports whether the person can open an account's spend.
func (s *session) OpensAccount(id any) bool {
	account, ok := linkTarget(id)
	if !ok || !s.OwnOnly(roles.MeterSplit) {
		return ok && s.Opens("spend")
	}
	own := s.own()
	return own != nil && own.Accounts[account]
}
