package signin

import (
	"time"

	"github.com/creto-systems/creto/access/kind"
	"github.com/creto-systems/creto/access/people"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/registry"
)

const (
	// LoginLifetime is how long a refresh credential lasts if it is not used.
	LoginLifetime = 30 * 24 * time.Hour

	// endedLoginRetention outlasts every credential of a login, even by a node's wrong clock.
	endedLoginRetention = LoginLifetime + 24*time.Hour

	timerLogin = "signin.login" // Ref is the row's key
)

func endedLoginKey(login nhi.Digest) []byte { return append([]byte("l"), login[:]...) }

// LoginEnded reports whether a login was logged out, or refused by its provider.
func LoginEnded(v ledger.View, login nhi.Digest) bool {
	_, ended := v.Get(TableSignIn, endedLoginKey(login))
	return ended
}

// endLogin acts once for each login, so that an old credential cannot sign its owner out again.
func endLogin(v ledger.View, ev *ledger.Event, at ledger.Stamp, b *kind.EndLoginBody) ledger.Decision {
	if LoginEnded(v, b.Login) {
		return ledger.Decision{}
	}
	if people.Get(v, b.Human).Subject == (nhi.Digest{}) {
		return refuse(verify.OutcomeNotFound, "this person is not linked to the identity provider")
	}
	key := endedLoginKey(b.Login)
	d := ledger.Decision{
		Writes: []ledger.Write{{Table: TableSignIn, Key: key, Value: []byte{}}},
		Timers: []ledger.Timer{{Due: at.Time + int64(endedLoginRetention), Name: timerLogin, Ref: key}},
	}
	d.Writes = append(d.Writes, endClient(v, at, b.Human, b.Login)...)
	if b.Refused {
		recordRefusal(v, ev, at, b, &d)
	}
	return d
}

// endTokens adds to d what revokes the personal agent's delegations, and so its tokens. It forgets
// those that it revokes, so that a login which the provider still accepts gets a new one. The caller
// stores p.
func (p *Person) endTokens(v ledger.View, at ledger.Stamp, by nhi.ID, d *ledger.Decision) {
	for _, link := range []*nhi.LinkID{&p.BrowserLink, &p.DeviceLink} {
		if _, revoked := registry.LinkTombstone(ledger.RegistryView(v), *link, v.NextIndex()); link.IsZero() || revoked {
			continue
		}
		d.Writes = append(d.Writes, ledger.RegistryWrites(registry.RevokeLink(ledger.RegistryEnv(v, at.Time), *link, by))...)
		d.Bump |= ledger.BumpRevocation
		*link = nhi.LinkID{}
	}
}
