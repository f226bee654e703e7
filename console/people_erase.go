package console

import (
	"fmt"
	"net/http"

	"github.com/creto-systems/creto/access/change"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/oversight/approvalapi"
)

// erasurePages serves the erasure of a person.
type erasurePages struct{ *Console }

// erasureOffer says whether admins can erase a person in the console now.
type erasureOffer struct {
	TwoAdmins bool
	Holds     []ledger.Hold
}

func (c erasurePages) offer(r *request) (offer erasureOffer, _ error) {
	err := c.cfg.Approvals.Current(r.Context(), r.Tenant, func(state *approvalapi.State) (err error) {
		offer.TwoAdmins = ledger.TwoAdmins(state.View)
		offer.Holds, err = state.Log().Holds(state.Tenant())
		return err
	})
	return offer, err
}

// erase sends the request for a person's erasure, which always needs two admins.
func (c erasurePages) erase(r *request, person personView) error {
	if !person.Rights.Admin {
		return person.Rights.refusal()
	}
	_, err := c.confirm(r, func(p *proposal) error {
		switch offer, err := c.offer(r); {
		case err != nil:
			return err
		case !offer.TwoAdmins:
			return failure(http.StatusConflict, "Without the rule of two admins, only the authority's key can erase a person, with creto erase subject.")
		case len(offer.Holds) > 0:
			return failure(http.StatusConflict, "A legal hold blocks all erasure. Release it first, with creto retention release.")
		}
		return change.Submit(r.Context(), p, ledger.KindEraseSubject, nhi.ID{}, &ledger.EraseSubjectBody{Subject: person.ID})
	})
	if err != nil {
		return err
	}
	return c.done(r, r.Path(fmt.Sprint("/people/", person.ID)), "The erasure has started.")
}
