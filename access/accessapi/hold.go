package accessapi

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/creto-systems/creto/access/kind"
	"github.com/creto-systems/creto/access/names"
	"github.com/creto-systems/creto/access/people"
	"github.com/creto-systems/creto/access/signin"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/authz/roles"
	"github.com/creto-systems/creto/nhi/registry"
	oversightkind "github.com/creto-systems/creto/oversight/kind"
)

// holdTimeout bounds the check that follows a commit, which a client must not be able to cancel.
const holdTimeout = 30 * time.Second

// MatchPeople returns the candidates for whom a first sign-in with some names and addresses is held,
// ascending. Anybody who is not linked to the provider matches by name or contact address.
// Everybody also matches by any of their addresses. Revoked people never match.
//
// An address counts whether or not the provider has verified it, because a hold grants nothing.
func MatchPeople(state State, candidates []nhi.ID, labels ...string) []nhi.ID {
	var unlinked names.People
	var everybody names.AddressBook
	for _, id := range candidates {
		who, err := registry.ResolveIdentity(ledger.RegistryView(state.View), id, state.NextIndex())
		if err != nil || who.Status == registry.Revoked {
			continue
		}
		if people.Get(state.View, id).Subject == (nhi.Digest{}) {
			unlinked.Add(id, state.Name(id), state.Email(id))
		}
		everybody.Add(id, state.addressesOf(id)...)
	}
	return oversightkind.Union(unlinked.Match(labels...), everybody.Match(labels...))
}

func (state State) addressesOf(human nhi.ID) []string {
	if state.Addresses == nil {
		return names.OnlyAddresses(state.Email(human))
	}
	return state.Addresses(human)
}

// Account is an account at the identity provider that is signing in.
type Account struct {
	Subject         nhi.Digest
	Email, UserName string // its claims
	JustLinked      bool   // this sign-in has linked it to a person, by SCIM or by an invitation
}

// HoldSecondAccount holds an account's person if an address that is new to Creto is also that of
// another linked person. It returns a *Refusal for a held person. Otherwise it calls record, which
// stores the claims. It leaves an account without a person to Enroll and SignIn.
func (s *Service) HoldSecondAccount(ctx context.Context, tenant nhi.ID, a Account, record func()) error {
	var addresses []string
	err := s.cfg.Read(ctx, tenant, func(state State) error {
		switch human, linked := people.Find(state.View, people.BySubject, a.Subject); {
		case !linked:
		case people.Movable(state.View, human):
			return heldRefusal(human, people.Get(state.View, human).HeldFor)
		default:
			addresses = a.addressesToCheck(state, human)
		}
		return nil
	})
	if err != nil {
		return err
	}
	if err := s.holdIfShared(ctx, tenant, a.Subject, addresses); err != nil {
		return err
	}
	record()
	return s.holdAfterRace(ctx, tenant, a.Subject, addresses)
}

// addressesToCheck returns all addresses of an account that was just linked. Later it returns only new
// ones, so that nobody can have a colleague held by claiming that colleague's address.
func (a Account) addressesToCheck(state State, human nhi.ID) []string {
	known, claimed := state.addressesOf(human), names.OnlyAddresses(a.Email, a.UserName)
	if a.JustLinked {
		return slices.Concat(known, claimed)
	}
	who, err := registry.ResolveIdentity(ledger.RegistryView(state.View), human, state.NextIndex())
	if err != nil || ledger.RolesOf(state.View, who).Has(roles.TenantAdmin) {
		return nil // the tenant may need this admin to resolve a hold
	}
	return slices.DeleteFunc(claimed, func(address string) bool {
		return slices.ContainsFunc(known, func(old string) bool { return strings.EqualFold(old, address) })
	})
}

// holdAfterRace repeats the check once an account's addresses are in the log. Of two sign-ins that
// both passed the first check, at least one then sees the other.
func (s *Service) holdAfterRace(ctx context.Context, tenant nhi.ID, subject nhi.Digest, addresses []string) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), holdTimeout)
	defer cancel()
	return s.holdIfShared(ctx, tenant, subject, addresses)
}

// holdIfShared holds a linked person if others have one of some addresses, and then returns a *Refusal.
func (s *Service) holdIfShared(ctx context.Context, tenant nhi.ID, subject nhi.Digest, addresses []string) error {
	if len(addresses) == 0 {
		return nil
	}
	_, err := retryConflict(func() ([]byte, error) {
		similar, err := s.SimilarPeople(ctx, tenant, addresses...)
		if err != nil || len(similar) == 0 {
			return nil, err
		}
		b := &kind.PersonBody{Subject: subject}
		err = s.cfg.Read(ctx, tenant, func(state State) error {
			b.Human, _ = people.Find(state.View, people.BySubject, subject)
			b.Matches = signin.HoldableFor(state.View, b.Human, similar)
			return nil
		})
		if err != nil || len(b.Matches) == 0 {
			return nil, err
		}
		b.Matches = b.Matches[:min(len(b.Matches), kind.MaxMatches)]
		if _, err := s.submit(ctx, tenant, b); err != nil {
			return nil, err
		}
		return nil, heldRefusal(b.Human, b.Matches)
	})
	return err
}

// heldRefusal names people only by ID, because the caller has no access yet.
func heldRefusal(held nhi.ID, matches []nhi.ID) error {
	var commands []string
	for _, match := range matches {
		commands = append(commands, fmt.Sprintf("`creto identity join %s %s`", held, match))
	}
	return &Refusal{"your sign-in is held, because your name or e-mail address matches an existing person; ask a tenant admin to check " +
		"that you are that person and run " + strings.Join(commands, " or ") + ", with --different if you are not; then sign in again"}
}
