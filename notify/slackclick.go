package notify

import (
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/slack-go/slack"

	"github.com/creto-systems/creto/access/people"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/outbox"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/oversight/approvalapi"
	"github.com/creto-systems/creto/oversight/kind"
)

const (
	// voteTimeout bounds the work on a click. It is long enough for several elections.
	voteTimeout = time.Minute
	// replyGrace is how long a stopping node still tries to tell a user about their click.
	replyGrace = 2 * time.Second
	// readRetry is the pause between reads while the cluster has no leader.
	readRetry = 200 * time.Millisecond
)

var (
	errBadClick       = &httpError{http.StatusBadRequest, "the payload is not a button click"}
	errForeignClick   = forbidden("the callback is from another Slack workspace or app")
	errChannelChanged = forbidden("the notification channel was just replaced or removed; click again")
	errUnconfirmed    = errors.New("the vote's result is unknown")
)

func forbidden(message string) error { return &httpError{http.StatusForbidden, message} }

// click is the part of a block_actions payload that matters. Team and Enterprise describe the app's
// installation, not the user. Team is null if the app is installed for a whole organization.
type click struct {
	Type string `json:"type"`
	App  string `json:"api_app_id"`
	Team struct {
		ID           string `json:"id"`
		Organization string `json:"enterprise_id"`
	} `json:"team"`
	Enterprise struct {
		ID string `json:"id"`
	} `json:"enterprise"`
	User struct {
		ID   string `json:"id"`
		Team string `json:"team_id"`
	} `json:"user"`
	Container struct {
		Conversation string `json:"channel_id"`
		TS           string `json:"message_ts"`
	} `json:"container"`
	Actions []struct {
		ID    string `json:"action_id"`
		Value string `json:"value"`
		TS    string `json:"action_ts"`
	} `json:"actions"`

	vote *vote // nil for a link button
}

func parseClick(payload []byte) (*click, error) {
	c := new(click)
	if json.Unmarshal(payload, c) != nil || c.Type != "block_actions" || len(c.Actions) != 1 {
		return nil, errBadClick
	}
	choice, ok := choices[c.Actions[0].ID]
	if !ok {
		return c, nil
	}
	v, parts := &vote{choice: choice}, strings.Split(c.Actions[0].Value, ":")
	var err error
	v.ballot.Request, err = strconv.ParseUint(parts[0], 10, 64)
	if err != nil || len(parts) != 3 || !parseDigest(&v.ballot.RequestDigest, parts[1]) || !parseDigest(&v.ballot.Revision, parts[2]) {
		return nil, errBadClick
	}
	c.vote = v
	return c, nil
}

// handleClick casts the vote of an authenticated click, and tells the user the result.
func (s *Service) handleClick(ctx context.Context, e *endpoint, c *click, digest nhi.Digest) {
	voting, cancel := context.WithTimeout(ctx, voteTimeout)
	defer cancel()
	req, state, err := s.voteByClick(voting, e, c, digest)
	switch {
	case errors.Is(err, errReplayed): // the first delivery got the reply
	case errors.Is(err, errUnconfirmed):
		s.replyToClick(ctx, e, c, nil, "The cluster did not confirm your decision, so it may not have counted. Click again; it counts only once.")
	case err != nil:
		s.refuseClick(ctx, e, c, req, err)
	default:
		s.replyToClick(ctx, e, c, req, confirmation(state))
	}
}

// voteByClick returns the request as it was before the vote, if it exists, and its state afterwards.
func (s *Service) voteByClick(ctx context.Context, e *endpoint, c *click, digest nhi.Digest) (req *request, state kind.State, err error) {
	var human nhi.ID
	err = s.readCurrent(ctx, e.tenant, func(state *approvalapi.State) error {
		if now := slackEndpoint(state, e.name); now == nil || now.Secrets != e.Secrets || !now.Settings.Equal(e.Settings) {
			return errChannelChanged
		}
		if outbox.SeenCallback(state.View, digest) {
			return errReplayed
		}
		req, _ = readRequest(state, c.vote.ballot.Request)
		human = linkedApprover(state, c.User.ID)
		return nil
	})
	if err != nil {
		return nil, 0, err
	}
	// A refused click is recorded too, so that its replay cannot count later.
	if err := s.recordCallback(ctx, e.tenant, digest); err != nil {
		return nil, 0, err
	}
	if req == nil {
		return nil, 0, errNoRequest
	}
	if human, err = s.identifyVoter(ctx, e, c, human); err != nil {
		return req, 0, err
	}
	v := *c.vote
	v.ballot.ActionDigest, v.by = req.ActionDigest, kind.Actor{Human: human, Assurance: kind.AssuranceSlack, Channel: e.name}
	if v.repeats(req) {
		return req, req.State, nil
	}
	if state, err = s.cast(ctx, e.tenant, &v); err != nil {
		if code, _ := s.explain(err); code == http.StatusServiceUnavailable {
			err = errUnconfirmed
		}
	}
	return req, state, err
}

// linkedApprover returns the zero ID if a Slack user is not linked.
func linkedApprover(state *approvalapi.State, user string) nhi.ID {
	human, ok := people.Find(state.View, people.BySlack, kind.SlackDigest(state.Tenant().ID, user))
	if !ok {
		return nhi.ID{}
	}
	return human
}

// readCurrent makes a linearizable read, and waits for a leader until ctx ends.
func (s *Service) readCurrent(ctx context.Context, tenant nhi.ID, fn func(*approvalapi.State) error) error {
	for {
		called := false
		err := s.cfg.Approvals.Current(ctx, tenant, func(state *approvalapi.State) error {
			called = true
			return fn(state)
		})
		if called || errors.Is(err, ledger.ErrNotFound) || !sleepUnless(ctx, readRetry, nil) {
			return err
		}
	}
}

// sleepUnless waits for a duration or a signal. It returns false if ctx has ended.
func sleepUnless(ctx context.Context, d time.Duration, wake <-chan struct{}) bool {
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-ctx.Done():
	case <-timer.C:
	case <-wake:
	}
	return ctx.Err() == nil
}

func (s *Service) refuseClick(ctx context.Context, e *endpoint, c *click, req *request, refusal error) {
	_, why := s.explain(refusal)
	s.replyToClick(ctx, e, c, req, "Your decision did not count: "+why+".")
}

// replyToClick sends the user a private message, and repairs a card whose request was already decided.
func (s *Service) replyToClick(parent context.Context, e *endpoint, c *click, req *request, text string) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(parent), httpTimeout)
	defer cancel()
	defer context.AfterFunc(parent, func() {
		sleepUnless(ctx, replyGrace, nil)
		cancel()
	})()
	api := s.slackClient(e)
	err := retryLimited(ctx, "chat.postEphemeral", func() error {
		_, err := api.PostEphemeralContext(ctx, c.Container.Conversation, c.User.ID, slack.MsgOptionText(text, true))
		return err
	})
	if err == nil && req != nil && !req.pending() && req.RequestDigest == c.vote.ballot.RequestDigest {
		_, _, _, err = api.UpdateMessageContext(ctx, c.Container.Conversation, c.Container.TS, card(req, ""))
	}
	if err != nil {
		s.cfg.Logger.Warn("cannot reply to a Slack click", "tenant", e.tenant, "channel", e.name, "err", e.secrets().Error(withoutURL(err)))
	}
}

// retryLimited repeats a call that is outside the outbox while Slack limits its rate, until ctx ends.
func retryLimited(ctx context.Context, method string, call func() error) error {
	for {
		err := slackError(method, call())
		limited, ok := errors.AsType[*outbox.SendError](err)
		if !ok || !limited.RateLimited || !sleepUnless(ctx, max(limited.RetryAfter, time.Second), nil) {
			return err
		}
	}
}
