package people

import (
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/nhi/webauthn"
)

// Verify checks an assertion of the passkey by the rules of the ledger's feature level.
func (p *Passkey) Verify(v ledger.View, challenge []byte, a *webauthn.Assertion) error {
	if v.Active() >= level.Access {
		return p.Credential.VerifyAnyForm(challenge, a)
	}
	return p.Credential.Verify(challenge, a)
}
