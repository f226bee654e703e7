package console

import (
	"cmp"
	"errors"
	"strconv"
	"strings"

	changerequest "github.com/creto-systems/creto/access/change/request"
	"github.com/creto-systems/creto/admin/changereview"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/authz/roles"
	"github.com/creto-systems/creto/oversight/approvalapi"
)

const recentRequests = 25

// requestPages serves change requests.
type requestPages struct{ *Console }

// changeRequest is a request as pages show it.
type changeRequest struct {
	*changerequest.Request
	Sender, DecidedBy string
	MadeSteps         uint32 // of a large request
	// These are set once the first of two admins has confirmed it. Reason is empty if it was erased.
	FirstAdmin, SecondAdmin, Reason string
	// These are set while it waits.
	plan     *changereview.Plan
	Summary  string
	Obstacle string // why this admin cannot confirm it
}

// seesRequest reports whether a person who has confirmChanges may read and reject a request.
func (s *session) seesRequest(stored *changerequest.Request) bool {
	return s.Roles.Has(roles.TenantAdmin) || stored.IsBillingOf(s.Human)
}

// readRequest names the people of a request, and opens it if it waits.
func readRequest(r *request, state *approvalapi.State, stored *changerequest.Request) (_ *changeRequest, err error) {
	name := func(id nhi.ID) string { return cmp.Or(state.Personal(id).Name, id.String()) }
	cr := &changeRequest{Request: stored, Sender: name(stored.Body.Sender), DecidedBy: name(stored.By), MadeSteps: stored.Progress(state.View)}
	if first := stored.First; first != nil {
		cr.FirstAdmin, cr.Reason = name(first.Admin), string(state.Addendum(first.Index, first.Reason))
	}
	if !stored.Second.IsZero() {
		cr.SecondAdmin = name(stored.Second)
	}
	if stored.State != changerequest.Waiting {
		return cr, nil
	}
	if cr.plan, err = changereview.Open(state, stored); errors.Is(err, changereview.ErrErased) {
		cr.Obstacle = err.Error()
		return cr, nil
	} else if err != nil {
		return nil, err
	}
	cr.Summary = changereview.Headline(state, cr.plan.Events, r.Now)
	cr.Obstacle = cr.plan.Obstacle(state, stored)
	if stored.First != nil {
		cr.Obstacle = cmp.Or(cr.Obstacle, stored.SecondObstacle(state.View, r.Human))
	} else if stored.Body.Billing && stored.Body.Sender != r.Human {
		cr.Obstacle = cmp.Or(cr.Obstacle, "only the person who sent it can confirm it")
	} else if !stored.Body.Proposed && stored.Body.Sender != r.Human {
		cr.Obstacle = "only the admin who sent it can confirm it"
	}
	return cr, nil
}

// author returns the admin in whose name a request's events would be recorded.
func (cr *changeRequest) author(reader nhi.ID) nhi.ID {
	switch {
	case cr.First != nil:
		return cr.First.Admin
	case cr.Body.Proposed:
		return reader
	}
	return cr.Body.Sender
}

func (c requestPages) reviewer(r *request, author nhi.ID) changereview.Reviewer {
	return changereview.Reviewer{Admin: author, Reader: r.Human, Now: r.Now, Kind: c.cfg.Kind}
}

func sentenceCase(text string) string { return strings.ToUpper(text[:1]) + text[1:] }

// withRequest calls fn with the request that the path names.
func (c requestPages) withRequest(r *request, fn func(*approvalapi.State, *changeRequest) error) error {
	id, err := strconv.ParseUint(r.PathValue("id"), 10, 64)
	if err != nil {
		return errNotFound
	}
	return c.cfg.Approvals.Current(r.Context(), r.Tenant, func(state *approvalapi.State) error {
		stored := changerequest.Get(state.View, id)
		if stored == nil || !r.seesRequest(stored) {
			return errNotFound
		}
		cr, err := readRequest(r, state, stored)
		if err != nil {
			return err
		}
		return fn(state, cr)
	})
}

func (c requestPages) list(r *request) error {
	var data struct{ Waiting, Recent []*changeRequest }
	err := c.cfg.Approvals.Current(r.Context(), r.Tenant, func(state *approvalapi.State) error {
		for _, stored := range append(changerequest.AllWaiting(state.View), changerequest.Recent(state.View, recentRequests)...) {
			if !r.seesRequest(stored) {
				continue
			}
			cr, err := readRequest(r, state, stored)
			if err != nil {
				return err
			}
			if cr.State == changerequest.Waiting {
				data.Waiting = append(data.Waiting, cr)
			} else {
				data.Recent = append(data.Recent, cr)
			}
		}
		return nil
	})
	if err != nil {
		return err
	}
	return c.render(r, "requests", page{Title: "Change requests", Section: "requests", Data: data})
}

func (c requestPages) reject(r *request) error {
	id, err := strconv.ParseUint(r.PathValue("id"), 10, 64)
	if err != nil {
		return errNotFound
	}
	var rejection *changerequest.CloseBody
	if err := c.cfg.Approvals.Current(r.Context(), r.Tenant, func(state *approvalapi.State) error {
		if stored := changerequest.Get(state.View, id); stored == nil || !r.seesRequest(stored) {
			return errNotFound
		}
		rejection = changereview.Rejection(state, id, r.Human)
		return nil
	}); err != nil {
		return err
	}
	if err := c.cfg.Approvals.CloseChange(r.Context(), r.Tenant, rejection); err != nil {
		return err
	}
	return c.done(r, r.Path("/requests"), "The request was rejected. Nothing was changed.")
}
