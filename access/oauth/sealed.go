package oauth

import (
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/creto-systems/creto/access/authn/tokentext"
	"github.com/creto-systems/creto/access/openid"
	"github.com/creto-systems/creto/access/seal"
)

// maxSealed is the longest sealed value in bytes. Entra ID's refresh tokens take several KiB.
const maxSealed = 16 << 10

// purpose is the prefix of a sealed value. Each purpose has its own key.
type purpose string

const (
	purposeState   purpose = "creto-state-"
	purposeCode    purpose = "creto-code-"
	purposeDevice  purpose = "creto-device-"
	purposeRefresh purpose = tokentext.RefreshPrefix
	purposeConsent purpose = "creto-consent-"
	purposeAccess  purpose = tokentext.AccessPrefix
)

var errExpired = errors.New("sealed value has expired")

type envelope[T any] struct {
	Expires int64 `cbor:"1,keyasint"` // Unix seconds
	Value   T     `cbor:"2,keyasint"`
}

// sealer seals values of one purpose for one tenant. They are also bound to its client registration,
// so that a provider never receives the tokens of the provider that it replaced.
type sealer[T any] struct {
	purpose purpose
	secret  func() []byte
	context string
}

func newSealer[T any](s *Server, r *request, p *openid.Provider, purpose purpose) sealer[T] {
	return sealer[T]{purpose, s.cfg.Secret, fmt.Sprintf("%s %q %q", r.tenant, p.Issuer, p.ClientID)}
}

func (s sealer[T]) key() (*seal.Key, error) {
	return seal.NewKey(s.secret(), "creto/oauth/v1/"+string(s.purpose))
}

func (s sealer[T]) seal(value T, lifetime time.Duration) (string, error) {
	return s.sealUntil(value, time.Now().Add(lifetime))
}

func (s sealer[T]) sealUntil(value T, expires time.Time) (string, error) {
	key, err := s.key()
	if err != nil {
		return "", err
	}
	text := string(s.purpose) + key.Seal(s.context, envelope[T]{expires.Unix(), value})
	if len(text) > maxSealed {
		return "", invalidGrant("the identity provider's code or token is too long: sealed, it has %d bytes, and the limit is %d", len(text), maxSealed)
	}
	return text, nil
}

// open returns the value in text, or an error that wraps seal.ErrInvalid or errExpired.
func (s sealer[T]) open(text string) (T, error) {
	e, err := s.openEnvelope(text)
	return e.Value, err
}

func (s sealer[T]) openEnvelope(text string) (none envelope[T], err error) {
	body, ok := strings.CutPrefix(text, string(s.purpose))
	if !ok || len(text) > maxSealed {
		return none, seal.ErrInvalid
	}
	key, err := s.key()
	if err != nil {
		return none, err
	}
	var e envelope[T]
	if err := key.Open(s.context, body, &e); err != nil {
		return none, err
	}
	if time.Now().Unix() >= e.Expires {
		return none, errExpired
	}
	return e, nil
}

// openFailed returns the response for an error of open.
func openFailed(what string, err error) error {
	switch {
	case errors.Is(err, errExpired):
		return invalidGrant("the %s has expired; run `creto login` again", what)
	case errors.Is(err, seal.ErrInvalid):
		return invalidGrant("the %s is not valid for this tenant, or the cluster's log key or identity provider has changed; run `creto login` again", what)
	}
	return err
}
