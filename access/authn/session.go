package authn

import (
	"crypto/rand"
	"crypto/sha256"
	"strings"

	"github.com/creto-systems/creto/access/authn/tokentext"
	"github.com/creto-systems/creto/access/people"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/authz/roles"
	"github.com/creto-systems/creto/nhi/registry"
)

// NewSessionToken returns the bearer token of a new console session, and the digest to record in
// its approver.session event. The token reads the tenant with its human's roles.
func NewSessionToken(tenant nhi.ID) (token string, digest nhi.Digest) {
	token = tokentext.SessionPrefix + tenant.String() + "-" + rand.Text()
	return token, sha256.Sum256([]byte(token))
}

// ParseSessionToken returns the tenant that a session token names, and the token's digest.
func ParseSessionToken(token string) (tenant nhi.ID, digest nhi.Digest, ok bool) {
	rest, ok := strings.CutPrefix(token, tokentext.SessionPrefix)
	if !ok {
		return tenant, digest, false
	}
	id, _, _ := strings.Cut(rest, "-")
	tenant, err := nhi.ParseID(id)
	return tenant, sha256.Sum256([]byte(token)), err == nil
}

// sessionRoles returns the roles of a session's human, except those that are meant for programs.
func (t *Tokens) sessionRoles(snap *ledger.Snapshot, owner ledger.Tenant, digest nhi.Digest, now int64) (held roles.Set, err error) {
	v, err := snap.View(owner)
	if err != nil {
		return 0, err
	}
	err = ledger.Guard(func() error {
		session, ok := people.GetSession(v, digest, now)
		if !ok {
			return nil
		}
		who, err := registry.ResolveIdentity(ledger.RegistryView(v), session.Human, v.NextIndex())
		if err == nil {
			held = t.personRoles(v, who) &^ roles.SetOf(roles.Agent, roles.Inference)
		}
		return err
	})
	return held, err
}
