package domains

import (
	"testing"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/meter/kind"
)

func TestLevel4PasskeyApprovesNoPrices(t *testing.T) {
	p := newConfirmingAdmin(t)
	book := kind.BookBody{SHA256: someDigest, ID: "models", Currency: "USD"}
	p.admin(kind.BookPropose, book)
	p.wantNoTrace("an approval", p.relay(p.confirm(p.step(kind.BookActivate, book))[0]), ledger.ErrNotConfirmed)
}
