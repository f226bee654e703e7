package console

import (
	"cmp"
	"encoding/hex"
	"errors"
	"net/http"
	"slices"
	"strconv"

	"github.com/creto-systems/creto/billing"
	"github.com/creto-systems/creto/billing/invoicing"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/nhi/authz/roles"
	"github.com/creto-systems/creto/nhi/registry"
	"github.com/creto-systems/creto/oversight/approvalapi"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// markProposal asks to mark a book as selling prices, or to remove that mark.
type markProposal struct {
	ID    string
	Hash  string // of the book's first version, which names the book in the form's path
	Sales bool   // the mark after approval
	Own   bool   // the person proposed it, and cannot approve it
}

// pendingMarks returns the marks that wait for a second person, sorted by the book's ID.
func pendingMarks(c *Console, r *request) ([]markProposal, error) {
	books, err := listBooks(c, r)
	if err != nil {
		return nil, err
	}
	slices.SortFunc(books, func(a, b *cretov1.PriceBook) int {
		return cmp.Or(cmp.Compare(a.GetId(), b.GetId()), cmp.Compare(a.GetProposedIndex(), b.GetProposedIndex()))
	})
	books = slices.CompactFunc(books, func(a, b *cretov1.PriceBook) bool { return a.GetId() == b.GetId() })
	var marks []markProposal
	err = c.cfg.Approvals.Current(r.Context(), r.Tenant, func(state *approvalapi.State) error {
		for _, b := range books {
			m, ok := billing.PendingMark(state.View, b.GetId())
			if !ok {
				continue
			}
			alone := m.OnePerson && r.Roles.Has(roles.TenantAdmin)
			own := !alone && registry.SamePerson(ledger.RegistryView(state.View), r.Human, m.ProposedBy)
			marks = append(marks, markProposal{ID: b.GetId(), Hash: hex.EncodeToString(b.GetSha256()), Sales: m.Sales, Own: own})
		}
		return nil
	})
	return marks, err
}

// findMark returns the pending mark that the form showed, or nil.
func findMark(c *Console, r *request) (*markProposal, error) {
	marks, err := pendingMarks(c, r)
	for _, m := range marks {
		if m.Hash == r.PathValue("hash") && m.FormValue() == r.PostForm.Get("sales") {
			return &m, nil
		}
	}
	return nil, err
}

// sendMark adds the approval of a mark to a proposal.
func (c *Console) sendMark(r *request, p *proposal, m *markProposal) error {
	mark := invoicing.Mark{ID: m.ID, Sales: m.Sales}
	if c.cfg.Gateway != nil {
		if gateway := c.cfg.Gateway(r.Tenant); gateway != nil {
			mark.GatewayBook = gateway.Book
		}
	}
	err := invoicing.MarkBook(r.Context(), c.cfg.Conn, bookPlan{p, r.Tenant}, mark)
	if refused, ok := errors.AsType[*invoicing.Error](err); ok {
		return failure(http.StatusConflict, "%s", sentence(refused.Error()))
	}
	return err
}

// takeMark removes the mark of a book from a list and returns it, or nil.
func takeMark(marks *[]markProposal, id string) *markProposal {
	i := slices.IndexFunc(*marks, func(m markProposal) bool { return m.ID == id })
	if i < 0 {
		return nil
	}
	m := (*marks)[i]
	*marks = slices.Delete(*marks, i, i+1)
	return &m
}

// FormValue is what a form that shows the mark sends. It is empty for nil.
func (m *markProposal) FormValue() string {
	if m == nil {
		return ""
	}
	return strconv.FormatBool(m.Sales)
}

// approveMark sends the proposer's event again as this person. The ledger requires a second person.
func (c *Console) approveMark(r *request) error {
	_, err := c.confirm(r, func(p *proposal) error {
		m, err := findMark(c, r)
		if err != nil {
			return err
		}
		if m == nil {
			return failure(http.StatusConflict, "This proposal was approved or withdrawn in the meantime. Reload the page.")
		}
		return c.sendMark(r, p, m)
	})
	if err != nil {
		return err
	}
	// If the proposal was withdrawn during the passkey prompt, the event has proposed it again.
	waiting, err := findMark(c, r)
	if err != nil {
		return err
	}
	if waiting != nil {
		return c.done(r, r.Path("/prices"), "The proposal was withdrawn in the meantime. It is now yours, and another person must approve it.")
	}
	return c.done(r, r.Path("/prices"), "Change approved.")
}
