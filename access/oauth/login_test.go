package oauth

import (
	"context"
	"errors"
	"maps"
	"slices"
	"testing"

	"github.com/creto-systems/creto/access/accessapi"
	"github.com/creto-systems/creto/nhi"
)

func (f *fixture) TokenEnded(context.Context, string) (bool, error) { return false, f.ledgerErr }

func (f *fixture) CheckLogin(_ context.Context, _ nhi.ID, l accessapi.Login) error {
	if _, ended := f.logins[l.ID]; ended {
		return &accessapi.Refusal{Message: "logged out"}
	}
	return nil
}

func (f *fixture) EndLogin(_ context.Context, _ nhi.ID, l accessapi.Login, refused bool) error {
	if f.logins != nil && f.ledgerErr == nil {
		f.logins[l.ID] = refused
	}
	return f.ledgerErr
}

// The fake provider accepts revoked and rotated tokens, as Entra ID does.
func TestLogoutEndsCopiesOfTheCredential(t *testing.T) {
	f := newFixture(t)
	f.logins = map[nhi.Digest]bool{}
	f.set(func() { delete(f.discovery, "revocation_endpoint") })
	first := f.want(f.redeem(f.code()), 200, "", "").RefreshToken
	f.set(func() { f.refresh = "SECRET-2" })
	copied := f.want(f.renew(first), 200, "", "").RefreshToken
	f.set(func() { f.refresh = "SECRET-3" })
	own := f.want(f.renew(first), 200, "", "").RefreshToken
	f.set(func() { f.refresh = "SECRET-4" })
	other := f.want(f.redeem(f.code()), 200, "", "").RefreshToken

	f.want(f.post("revoke", "token", own), 200, "", "")
	for _, token := range []string{first, copied, own} {
		if r := f.want(f.renew(token), 400, "invalid_grant", "logged out"); r.RefreshToken != "" {
			t.Error("an ended login got a new credential")
		}
	}
	f.want(f.renew(other), 200, "", "")
}

func TestOnlyTheProvidersRefusalEndsAccess(t *testing.T) {
	f := newFixture(t)
	f.logins = map[nhi.Digest]bool{}
	token := f.want(f.redeem(f.code()), 200, "", "").RefreshToken
	for status, code := range map[int]string{401: "invalid_client", 429: "", 500: "invalid_grant"} {
		f.set(func() { f.reject = rejectPosts(status, code) })
		f.want(f.renew(token), 503, "temporarily_unavailable", "")
	}
	// The client must ask again until the ledger has the refusal.
	f.set(func() { f.reject = rejectPosts(400, "invalid_grant") })
	f.ledgerErr = errors.New("no leader")
	f.want(f.renew(token), 503, "temporarily_unavailable", "cluster")
	f.ledgerErr = nil
	f.want(f.renew(token), 400, "invalid_grant", "identity provider")
	if got := slices.Collect(maps.Values(f.logins)); !slices.Equal(got, []bool{true}) {
		t.Errorf("got ended logins %v, want one refusal", got)
	}
}

// Otherwise the ledger would take a refused login's own token for that of another login.
func TestLoginKeepsItsIDWhenTheProviderRotates(t *testing.T) {
	f := newFixture(t)
	f.logins = map[nhi.Digest]bool{}
	token := f.want(f.redeem(f.code()), 200, "", "").RefreshToken
	for _, rotated := range []string{"SECRET-2", "SECRET-3"} {
		f.set(func() { f.refresh = rotated })
		token = f.want(f.renew(token), 200, "", "").RefreshToken
	}
	f.set(func() { f.reject = rejectPosts(400, "invalid_grant") })
	f.want(f.renew(token), 400, "invalid_grant", "identity provider")
	ids := slices.Compact(f.signInLogins)
	if len(ids) != 1 || !f.logins[ids[0]] {
		t.Errorf("got tokens for the logins %x and the refusals %x, want one login", ids, slices.Collect(maps.Keys(f.logins)))
	}
}
