package approval

import (
	"cmp"
	"fmt"

	"github.com/creto-systems/creto/nhi/registry"
	"github.com/creto-systems/creto/oversight/kind"
)

// checkKnown refuses a detail or an enum value that this release cannot interpret. The decoders of
// the bodies accept any state, assurance and identity type.
func (r *record) checkKnown() error {
	if _, assurance := r.actor(); assurance > kind.AssuranceKey {
		return fmt.Errorf("the assurance %d is unknown", assurance)
	}
	if b, ok := r.body.(*registry.RegisterBody); ok && !b.Type.Valid() {
		return fmt.Errorf("the identity type %d is unknown", b.Type)
	}
	if b, ok := r.body.(*kind.Resolution); ok {
		return checkState(b.State)
	}
	if b, ok := r.body.(*kind.CausesBody); ok {
		for _, c := range b.Causes {
			if kind.CausePhrase(c.Role) == "" {
				return fmt.Errorf("the role %q is unknown", c.Role)
			}
		}
	}
	if len(r.Detail) == 0 {
		return nil
	}
	var err error
	switch r.Kind {
	case kind.Request, kind.BudgetRequest:
		_, err = kind.DecodeOpened(r.Detail)
	case kind.Claim:
		_, err = kind.DecodeClaimed(r.Detail)
	case kind.Vote, kind.Withdraw, kind.Report: // their details have one layout
		d, err := unmarshal[kind.Voted](r.Detail)
		return cmp.Or(err, checkState(d.State))
	case kind.Cancel:
		d, err := unmarshal[kind.Cancelled](r.Detail)
		return cmp.Or(err, checkState(d.Was))
	case kind.Decide:
		var d *kind.Decided
		d, err = unmarshal[kind.Decided](r.Detail)
		for _, result := range d.Results {
			err = cmp.Or(err, checkState(result.State))
		}
	}
	return err
}

func checkState(s kind.State) error {
	if _, known := kind.ParseState(s.String()); !known && s != 0 {
		return fmt.Errorf("the state %d is unknown", s)
	}
	return nil
}
