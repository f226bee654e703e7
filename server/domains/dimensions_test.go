package domains

import (
	"fmt"
	"testing"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/ledgertest"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/meter/dimension"
	meterkind "github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/authz"
	"github.com/creto-systems/creto/nhi/registry"
)

// onlyAddendum is the plaintext of an event with one addendum.
type onlyAddendum struct {
	ledger.Plaintext
	data []byte
}

func (p onlyAddendum) Addendum(nhi.Digest) ([]byte, error) { return p.data, nil }

// An event that was signed before a policy declared its dimension gets the verdict of one signed after.
func TestPoliciesSeeOmittedDimensions(t *testing.T) {
	f := ledgertest.NewWith(t, ledgertest.Options{Level: ledger.SupportedLevel, Kinds: New().Kinds(), Config: func(c *ledger.Config) { c.Tree = Tree }})
	by := ledger.Authority{Signer: &registry.Signer{Identity: &registry.Identity{ID: ledgertest.ID("service"), Type: registry.Service}}}
	used := []verify.Quantity{{Meter: "prints", N: 1}}
	for _, condition := range []string{`context.dims has ink && context.dims.ink == "gold"`, `context.dims == {ink: "gold"}`} {
		a := newAuthorizer(func(ledger.View) (authz.Bundle, bool) {
			return authz.Bundle{Hard: fmt.Appendf(nil, `%s @id("gold") forbid (principal, action, resource) when { %s };`, authz.DefaultHard, condition)}, true
		}, nil)
		// Both have the same body, so a remembered verdict would be wrong for the second.
		for ink, want := range map[string]ledger.VerdictOutcome{"black": ledger.VerdictAllow, "gold": ledger.VerdictDeny} {
			logged, dims := dimension.Declared(nil).Split(used, []meterkind.Dim{{Name: "ink", Value: ink}})
			ev := &nhi.Event{
				Kind: meterkind.Usage, Tenant: f.Tenant, Account: f.Tenant, Addenda: []nhi.Digest{{1}},
				Body: f.Encode(meterkind.UsageBody{Quantities: used, Dims: logged}),
			}
			for _, addendum := range [][]byte{dims, fmt.Appendf(nil, `{"event":{"id":"1","properties":{"ink":%q}}}`, ink)} {
				f.WithView(f.Tenant, func(v ledger.View) {
					if got, err := a.AuthorizeWith(v, ev, by, onlyAddendum{data: addendum}); err != nil || got.Outcome != want {
						t.Errorf("%s, %s: got %v, %v, want %v", condition, addendum, got.Outcome, err, want)
					}
				})
			}
		}
	}
}
