package subaccount

import (
	"bytes"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/meter"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi"
)

// Planned is the account that a customer's first usage would create.
type Planned struct{ ID, Parent nhi.ID }

// Preview returns a view in which the account exists without usage, so that a read shows the limits
// that it would get. Only Get sees the account. It returns v if p is nil, or if the account exists
// or cannot be created.
func (p *Planned) Preview(v ledger.View) ledger.View {
	if p == nil {
		return v
	}
	writes, refused := meter.CreateAccount(v, &kind.AccountBody{ID: p.ID, Parent: p.Parent, Type: AccountType})
	if refused != nil {
		return v
	}
	return preview{v, writes}
}

type preview struct {
	ledger.View
	writes []ledger.Write
}

func (p preview) Get(table ledger.Table, key []byte) ([]byte, bool) {
	for _, w := range p.writes {
		if w.Table == table && bytes.Equal(w.Key, key) {
			return w.Value, true
		}
	}
	return p.View.Get(table, key)
}
