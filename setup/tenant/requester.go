package tenant

import (
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/creto-systems/creto/access/authn"
	"github.com/creto-systems/creto/access/change"
	"github.com/creto-systems/creto/access/change/request"
	"github.com/creto-systems/creto/access/names"
	"github.com/creto-systems/creto/internal/ctxtime"
	"github.com/creto-systems/creto/ledger/adminkinds"
	"github.com/creto-systems/creto/nhi"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	creto "github.com/creto-systems/creto/sdk/go"
)

const (
	// passkeyLimit is how long a run waits for the first passkey. The rest of the run waits too.
	passkeyLimit = 15 * time.Minute
	requestPoll  = 500 * time.Millisecond
	stateStale   = "stale" // of a waiting request that nobody can confirm
)

// requester sends the changes that need two admins, with the operator's login. A tenant has at most
// one such request at a time, which creto.state names.
type requester struct {
	*session
	*merger
	restore string // the ledger's last

	login    *creto.Client // nil without a login that works
	operator nhi.ID
	loginErr error
	obstacle string // why this run sends nothing

	madeChanges bool // a request that this run has settled made some
}

// settle records the request in the state if it has ended, and reports whether all of it was made.
func (r *requester) settle(ctx context.Context) (complete bool, _ error) {
	sent := r.state.Request
	if sent == nil {
		return false, nil
	}
	if sent.Restore != r.restore { // its ID can now be another event's
		r.forgetRequest()
		return false, nil
	}
	state, end, err := sent.readEnd(ctx, r.session)
	made := 0
	if state == request.Done {
		made, err = sent.countMade(ctx, r.session, end)
	}
	switch {
	case err != nil:
		return false, fmt.Errorf("read the result of change request %d: %w", sent.ID, err)
	case state == "":
		return false, nil
	case made == sent.Events:
		r.printf("Change request %d was confirmed and made.", sent.ID)
	case state == request.Done:
		r.printf("Change request %d stopped after %d of %d steps; see %s", sent.ID, made, sent.Events, sent.URL)
	default:
		r.printf("Change request %d has ended as %s, and changed nothing.", sent.ID, state)
	}
	sent.record(r.state, made)
	r.madeChanges = r.madeChanges || made > 0
	r.forgetRequest()
	return made == sent.Events, nil
}

func (r *requester) forgetRequest() {
	r.state.Request = nil
	r.unsaved = true
}

// prepare finds out whether the run can send a request. confirmers is how many admins have a passkey.
func (r *requester) prepare(ctx context.Context, confirmers int) {
	r.loginErr = r.logIn(ctx)
	logIn := fmt.Sprintf("`creto login %s --role tenant-admin`", r.File.URL)
	switch {
	case r.state.Request != nil && !r.isStale(ctx):
		r.obstacle = "Setup sends no other request until that one has ended. If the file has changed since, reject it, and run setup again."
	case confirmers < 2 && !r.gate.twoAdmins:
		r.obstacle = "Two admins must first accept their invitations, and add a passkey. One of them then runs " + logIn + ", and setup again."
	case confirmers < 2:
		r.obstacle = "Fewer than two admins have a passkey, so nobody can confirm them. Run setup with --emergency REASON."
	case r.loginErr != nil:
		r.obstacle = fmt.Sprintf("Your admin's login did not work: %v. Run %s, and setup again.", r.loginErr, logIn)
	case r.login == nil:
		r.obstacle = "To send the change request, run " + logIn + ", and setup again."
	}
}

func (r *requester) logIn(ctx context.Context) error {
	if r.Login == nil || r.login != nil {
		return nil
	}
	call, cancel := context.WithTimeout(ctx, claimLimit)
	defer cancel()
	token, err := r.Login(call, r.id)
	if err != nil || token == "" {
		return err
	}
	digest := sha256.Sum256([]byte(token))
	stored, err := cretov1.NewInferenceServiceClient(r.conn).GetToken(call, &cretov1.GetTokenRequest{Tenant: r.id[:], Id: digest[:]})
	if err != nil {
		return err
	}
	if status := stored.GetToken().GetStatus(); status != authn.Live {
		return errors.New("its token is " + cmp.Or(status, "unknown"))
	}
	r.operator = names.ToID(stored.GetToken().GetAgent())
	r.login, err = r.dial(ctx, token)
	return err
}

// isStale reports whether nobody can confirm the request that waits. That takes an admin's login.
func (r *requester) isStale(ctx context.Context) bool {
	if r.login == nil {
		return false
	}
	now, err := r.readRequest(ctx)
	if err != nil || now.GetState() != stateStale {
		return false
	}
	r.printf("Change request %d cannot be confirmed, because %s. A new one replaces it.", r.state.Request.ID, now.GetReason())
	return true
}

func (r *requester) readRequest(ctx context.Context) (*cretov1.GetChangeResponse, error) {
	return cretov1.NewChangeServiceClient(r.login).GetChange(ctx, &cretov1.GetChangeRequest{Tenant: r.id[:], Id: r.state.Request.ID})
}

func (r *requester) withdraw(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), claimLimit)
	defer cancel()
	id := r.state.Request.ID
	if _, err := cretov1.NewChangeServiceClient(r.login).WithdrawChange(ctx, &cretov1.WithdrawChangeRequest{Tenant: r.id[:], Id: id}); err != nil {
		return fmt.Errorf("withdraw change request %d: %w", id, err)
	}
	r.forgetRequest()
	return r.state.Write()
}

// sendAll sends each request once the one before is made, and returns those that are not made.
func (r *requester) sendAll(ctx context.Context, requests [][]*planItem) ([][]*planItem, error) {
	if len(requests) == 0 || r.obstacle != "" {
		return requests, nil
	}
	if r.state.Request != nil { // prepare has found it stale
		if err := r.withdraw(ctx); err != nil {
			return nil, err
		}
	}
	for i, items := range requests {
		if err := r.send(ctx, items); err != nil {
			return nil, err
		}
		if err := r.awaitPasskey(ctx); err != nil {
			return nil, err
		}
		complete, err := r.settle(ctx)
		if err := errors.Join(err, r.state.Write()); err != nil {
			return nil, err
		}
		if !complete {
			r.obstacle = "Run setup again to send the change request again."
			if r.state.Request != nil {
				r.obstacle = "Run setup again once a second admin has confirmed the request."
			}
			return requests[i:], nil
		}
	}
	return nil, nil
}

// send builds the events of some items, and sends them as one request.
func (r *requester) send(ctx context.Context, items []*planItem) error {
	sent := &sentRequest{Sender: r.operator, Restore: r.restore}
	d := &draft{sender: r.operator}
	for _, item := range items {
		first := len(d.events)
		if err := r.draftItem(ctx, d, item); err != nil {
			return fmt.Errorf("%s: %w", item.name, err)
		}
		if !item.always {
			sent.Items = append(sent.Items, requestedItem{item.name, item.valueWhenMade(), first, len(d.events)})
		}
	}
	sent.identifyEvents(d.events)
	info, err := r.getTenant(ctx, r.conn) // so that this run's own changes do not make the request stale
	if err != nil {
		return err
	}
	sender := change.Sender{Conn: r.login, Tenant: r.id, Seen: info.GetRead().GetTreeSize(), Timeout: stepLimit, Large: true}
	answer, err := sender.Send(ctx, d.events)
	if err != nil {
		return fmt.Errorf("send the changes that need two admins: %w; if no request can make them, pass --emergency REASON", err)
	}
	sent.ID = answer.GetId()
	sent.URL = answer.GetUrl()
	r.state.Request = sent
	if err := r.state.Write(); err != nil {
		return err
	}
	r.printf("Confirm with your passkey and the code %s: %s", answer.GetCode(), answer.GetUrl())
	return nil
}

// draftItem adds an item's events to a draft. It takes the item's leading removals at once.
func (r *requester) draftItem(ctx context.Context, d *draft, item *planItem) error {
	ctx, cancel := context.WithTimeout(ctx, stepLimit)
	defer cancel()
	if err := item.checkUnchanged(ctx); err != nil {
		return err
	}
	if item.removals > 0 {
		r.gate.exempt = adminkinds.ByBody
		if err := r.markStarted(item); err != nil {
			return err
		}
		if err := takeSteps(ctx, item.steps[:item.removals]); err != nil {
			return err
		}
	}
	r.gate.draft = d
	defer func() { r.gate.draft = nil }()
	return takeSteps(ctx, item.steps[item.removals:])
}

// awaitPasskey returns once the request waits for a second admin, or has ended. It withdraws a request
// that it stops waiting for.
func (r *requester) awaitPasskey(ctx context.Context) error {
	wait, cancel := context.WithTimeout(ctx, passkeyLimit)
	defer cancel()
	id := r.state.Request.ID
	for {
		now, err := r.readRequest(wait)
		switch state := now.GetState(); {
		case ctx.Err() != nil:
			return errors.Join(ctx.Err(), r.withdraw(ctx))
		case wait.Err() != nil:
			r.printf("Nobody confirmed change request %d within %.0f minutes, so setup withdraws it.", id, passkeyLimit.Minutes())
			return r.withdraw(ctx)
		case err != nil && !creto.Unavailable(err): // as when the login has ended; the log has the result
			r.Warn(fmt.Sprintf("stopped waiting for change request %d: %v", id, err))
			return nil
		case state == stateStale:
			r.printf("Change request %d cannot be confirmed, because %s.", id, now.GetReason())
			return r.withdraw(ctx)
		case state == string(request.Waiting) && now.GetFirstAdmin() != "":
			r.state.Request.Expires = now.GetExpiresNs()
			return nil
		case err == nil && state != string(request.Waiting) && state != string(request.Confirmed):
			return nil
		}
		_ = ctxtime.Sleep(wait, requestPoll) // the next round sees why it ended
	}
}

// report says which changes are not made, and what to do about them.
func (r *requester) report(unmade [][]*planItem) {
	if sent := r.state.Request; sent != nil {
		line := fmt.Sprintf("Change request %d waits for confirmation: %s", sent.ID, sent.URL)
		if sent.Expires != 0 {
			line = fmt.Sprintf("Change request %d waits for a second admin until %s: %s",
				sent.ID, time.Unix(0, sent.Expires).UTC().Format("2006-01-02 15:04 UTC"), sent.URL)
		}
		r.Incomplete(line)
		if len(unmade) == 0 {
			r.printf("The cluster needs none of its changes to match %s, so reject it there.", r.File.Path)
		}
	}
	if len(unmade) == 0 {
		return
	}
	if !r.gate.twoAdmins {
		r.Incomplete("The rule of two admins is not on yet. " + r.obstacle)
		return
	}
	r.Incomplete("These changes need two admins, and are not made yet:")
	for _, item := range slices.Concat(unmade...) {
		for _, text := range item.texts("") {
			r.Incomplete("  " + text)
		}
	}
	r.Incomplete(r.obstacle)
}
