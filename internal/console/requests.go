package console

import (
	"cmp"
	"context"
	"crypto/subtle"
	"errors"
	"net/http"
	"strconv"
	"strings"

	"github.com/creto-systems/creto/internal/change"
	changerequest "github.com/creto-systems/creto/internal/change/request"
	"github.com/creto-systems/creto/internal/console/changereview"
	"github.com/creto-systems/creto/internal/oversight/approvalapi"
	"github.com/creto-systems/creto/nhi"
)

const recentRequests = 25

// requestPages serves change requests.
type requestPages struct{ *Console }

// changeRequest is a request as pages show it.
type changeRequest struct {
	*changerequest.Request
	Sender, DecidedBy string
	MadeSteps         uint32 // of a large request
	// These are set while it waits.
	plan     *changereview.Plan
	Summary  string
	Obstacle string // why this admin cannot confirm it
}

// readRequest names the people of a request, and opens it if it waits.
func readRequest(r *request, state *approvalapi.State, stored *changerequest.Request) (_ *changeRequest, err error) {
	name := func(id nhi.ID) string { return cmp.Or(state.Personal(id).Name, id.String()) }
	cr := &changeRequest{Request: stored, Sender: name(stored.Body.Sender), DecidedBy: name(stored.By), MadeSteps: stored.Progress(state.View)}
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
	if !stored.Body.Proposed && stored.Body.Sender != r.Human {
		cr.Obstacle = "only the admin who sent it can confirm it"
	}
	return cr, nil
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
		if stored == nil {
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

// errStarted means that an earlier post has handed a large request to the leader.
var errStarted = errors.New("the change request is running")

// accept commits a request's events in the admin's name. They are the stored ones that the page
// described, and the old values that it showed still hold unless the request is stale.
func (c requestPages) accept(r *request) error {
	var id uint64
	load := func(p *proposal, checkCode bool) error {
		return c.withRequest(r, func(state *approvalapi.State, cr *changeRequest) (err error) {
			switch id = cr.ID; {
			case cr.State == changerequest.Confirmed && cr.By == r.Human && !checkCode: // a repeated post finishes it
				if cr.plan, err = changereview.Open(state, cr.Request); err == nil && cr.plan.IsLarge() {
					err = errStarted
				}
			case cr.State != changerequest.Waiting:
				err = failure(http.StatusConflict, "This request is already %s. Reload the page.", cr.State)
			case cr.Obstacle != "":
				err = failure(http.StatusConflict, "This request cannot be confirmed: %s. Nothing was changed.", cr.Obstacle)
			case checkCode && !isCode(r.PostForm.Get("code"), cr.plan.Code):
				err = failure(http.StatusBadRequest, "That is not the code of this request. If your terminal shows none, you did not send it: reject it.")
			}
			if err != nil {
				return err
			}
			p.Large, p.Events = true, nil
			err = change.Submit(r.Context(), p, changerequest.KindAccept, nhi.ID{}, &changerequest.AcceptBody{Request: id, Sender: cr.Body.Sender})
			if p.Chained = cr.plan.IsLarge(); p.Chained {
				p.Events = append(p.Events, cr.plan.Chain(state, cr.Request, r.Human).Head())
			} else {
				p.Events = append(p.Events, cr.plan.Events...)
			}
			return err
		})
	}
	p, err := c.confirmChecked(r, func(p *proposal) error { return load(p, true) }, func(p *proposal) error { return load(p, false) })
	if err == nil && p.Chained || errors.Is(err, errStarted) {
		return c.done(r, r.Path("/requests/")+r.PathValue("id"), "The change is confirmed, and the cluster is recording its steps.")
	}
	if step, failed := errors.AsType[*change.StepError](err); err == nil || failed && step.Step > 0 && explain(step.Err) != errUnavailable {
		// The sender waits for this. If it fails, the request ends when its confirmation expires.
		ctx, cancel := context.WithTimeout(context.WithoutCancel(r.Context()), requestTimeout)
		defer cancel()
		if err := c.cfg.Approvals.CloseChange(ctx, r.Tenant, &changerequest.CloseBody{Request: id, State: changerequest.Done}); err != nil {
			c.cfg.Logger.Warn("a confirmed change request was not closed", "request", id, "err", err)
		}
	}
	if step, failed := errors.AsType[*change.StepError](err); failed && step.Step > 0 { // the page does not list the first event
		return &change.StepError{Events: step.Events[1:], Step: step.Step - 1, Err: step.Err}
	} else if err != nil {
		return err
	}
	return c.done(r, r.Path("/requests/")+r.PathValue("id"), "The change was made.")
}

func isCode(typed, code string) bool {
	return subtle.ConstantTimeCompare([]byte(strings.ToUpper(strings.TrimSpace(typed))), []byte(code)) == 1
}

func (c requestPages) reject(r *request) error {
	id, err := strconv.ParseUint(r.PathValue("id"), 10, 64)
	if err != nil {
		return errNotFound
	}
	if err := c.cfg.Approvals.CloseChange(r.Context(), r.Tenant, &changerequest.CloseBody{Request: id, State: changerequest.Rejected, By: r.Human}); err != nil {
		return err
	}
	return c.done(r, r.Path("/requests"), "The request was rejected. Nothing was changed.")
}
