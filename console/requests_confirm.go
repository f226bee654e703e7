package console

import (
	"context"
	"crypto/rand"
	"crypto/subtle"
	"errors"
	"net/http"
	"strings"
	"unicode/utf8"

	"github.com/creto-systems/creto/access/change"
	changerequest "github.com/creto-systems/creto/access/change/request"
	"github.com/creto-systems/creto/admin/changereview"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/oversight/approvalapi"
)

const maxReasonLength = 500 // characters

// The parts that an admin's passkey can have in a request. The first post of the form decides which.
const (
	onlyAdmin   = "only"
	firstAdmin  = "first"
	secondAdmin = "second"
)

// errStarted means that an earlier post has done all that the console does for this passkey.
var errStarted = errors.New("the change request is already confirmed")

// acceptance builds the events with which an admin confirms the request in the path. They are the stored
// ones that the page described, and the old values that it showed still hold unless the request is stale.
type acceptance struct {
	requestPages
	r    *request
	id   uint64
	part string
}

// prepare builds the plan for the first post.
func (a *acceptance) prepare(p *proposal) error {
	return a.withRequest(a.r, func(state *approvalapi.State, cr *changeRequest) error {
		if err := cr.checkWaiting(); err != nil {
			return err
		}
		switch {
		case cr.First != nil:
			p.Result["part"] = secondAdmin
		case !isCode(a.r.PostForm.Get("code"), cr.plan.Code):
			return failure(http.StatusBadRequest, "That is not the code of this request. If your terminal shows none, you did not send it: reject it.")
		case changereview.NeedsSecond(a.r.Context(), state, cr.plan.Events, a.reviewer(a.r, a.r.Human)):
			p.Result["part"], p.Result["salt"] = firstAdmin, rand.Text()
		default:
			p.Result["part"] = onlyAdmin
		}
		return a.build(state, cr, p)
	})
}

// rebuild builds the same plan for the second post, which can be repeated.
func (a *acceptance) rebuild(p *proposal) error {
	a.part = p.Result["part"]
	return a.withRequest(a.r, func(state *approvalapi.State, cr *changeRequest) (err error) {
		switch me := a.r.Human; {
		case a.part == firstAdmin && cr.First != nil && cr.First.Admin == me, a.part == secondAdmin && cr.Second == me:
			err = errStarted
		case a.part == onlyAdmin && cr.State == changerequest.Confirmed && cr.By == me:
			if cr.plan, err = changereview.Open(state, cr.Request); err == nil && cr.plan.IsLarge() {
				err = errStarted
			}
		default:
			err = cr.checkWaiting()
		}
		if err != nil {
			return err
		}
		return a.build(state, cr, p)
	})
}

func (cr *changeRequest) checkWaiting() error {
	switch {
	case cr.State != changerequest.Waiting:
		return failure(http.StatusConflict, "This request is already %s. Reload the page.", cr.State)
	case cr.Obstacle != "":
		return failure(http.StatusConflict, "This request cannot be confirmed: %s. Nothing was changed.", cr.Obstacle)
	}
	return nil
}

func (a *acceptance) build(state *approvalapi.State, cr *changeRequest, p *proposal) (err error) {
	ctx := a.r.Context()
	a.id, a.part = cr.ID, p.Result["part"]
	p.Large, p.OfRequest, p.Events = true, true, nil
	if a.part == secondAdmin {
		head := cr.plan.Chain(state, cr.Request, cr.First.Admin).HeadDigest()
		return change.Submit(ctx, p, changerequest.KindSecond, nhi.ID{}, &changerequest.SecondBody{Request: cr.ID, Head: head})
	}
	var addenda []nhi.Addendum
	if a.part == firstAdmin {
		reason, err := reasonAddendum(a.r.PostForm.Get("reason"), p.Result["salt"])
		if err != nil {
			return err
		}
		addenda = append(addenda, reason)
	}
	err = change.Submit(ctx, p, changerequest.KindAccept, nhi.ID{}, &changerequest.AcceptBody{Request: cr.ID, Sender: cr.Body.Sender}, addenda...)
	p.Chained = a.part == firstAdmin || cr.plan.IsLarge()
	if p.Chained {
		p.Events = append(p.Events, cr.plan.Chain(state, cr.Request, a.r.Human).Head())
	} else {
		p.Events = append(p.Events, cr.plan.Events...)
	}
	return err
}

func reasonAddendum(text, salt string) (a nhi.Addendum, _ error) {
	text = strings.TrimSpace(text)
	switch {
	case text == "":
		return a, failure(http.StatusBadRequest, "This change needs a second admin, so give a reason. If the page has no field for it, reload the page.")
	case !utf8.ValidString(text) || utf8.RuneCountInString(text) > maxReasonLength:
		return a, failure(http.StatusBadRequest, "The reason must be text of at most %d characters.", maxReasonLength)
	}
	a.Data = []byte(text)
	copy(a.Salt[:], salt)
	return a, nil
}

// accept records an admin's confirmation of a request.
func (c requestPages) accept(r *request) error {
	a := &acceptance{requestPages: c, r: r}
	page := r.Path("/requests/") + r.PathValue("id")
	p, err := c.confirmChecked(r, a.prepare, a.rebuild)
	switch confirmed := err == nil || errors.Is(err, errStarted); {
	case confirmed && a.part == firstAdmin:
		return c.done(r, page, "You have confirmed the request. Nothing changes until a second admin confirms it too.")
	case confirmed && (err != nil || a.part == secondAdmin || p.Chained):
		return c.done(r, page, "The change is confirmed, and the cluster is recording its steps.")
	}
	step, failed := errors.AsType[*change.StepError](err)
	failed = failed && step.Step > 0 // after the acceptance
	if err == nil || failed && explain(step.Err) != errUnavailable {
		a.close()
	}
	if failed { // the page does not list the first event
		return &change.StepError{Events: step.Events[1:], Step: step.Step - 1, Err: step.Err}
	} else if err != nil {
		return err
	}
	return c.done(r, page, "The change was made.")
}

// close tells the sender that the request has ended. If it fails, the request ends when its confirmation expires.
func (a *acceptance) close() {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(a.r.Context()), requestTimeout)
	defer cancel()
	if err := a.cfg.Approvals.CloseChange(ctx, a.r.Tenant, &changerequest.CloseBody{Request: a.id, State: changerequest.Done}); err != nil {
		a.cfg.Logger.Warn("a confirmed change request was not closed", "request", a.id, "err", err)
	}
}

func isCode(typed, code string) bool {
	return subtle.ConstantTimeCompare([]byte(strings.ToUpper(strings.TrimSpace(typed))), []byte(code)) == 1
}
