package notify

import (
	"context"
	"strconv"
	"strings"
	"time"

	"github.com/creto-systems/creto/oversight"
	"github.com/creto-systems/creto/oversight/approvalapi"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// maxClickAge matches the validity of a signed callback. The ledger remembers a click for longer.
const maxClickAge = 5 * time.Minute

// acceptSocketClick starts the work on a payload from one of an app's connections. It returns false
// if the payload must not be acknowledged.
func (s *Service) acceptSocketClick(ctx context.Context, app slackApp, payload []byte) bool {
	c, err := parseClick(payload)
	if err != nil || c.vote == nil {
		return true
	}
	channels := s.sockets.channelsOf(app)
	return len(channels) > 0 && s.clicks.start(ctx, app.api+" "+app.id, func(ctx context.Context) {
		routing, cancel := context.WithTimeout(ctx, voteTimeout)
		defer cancel()
		switch e, refusal := s.routeClick(routing, channels, c); {
		case e == nil:
			s.cfg.Logger.Warn("a Slack click matches no channel in Socket Mode", "app", app.id)
		case refusal != nil:
			s.refuseClick(ctx, e, c, nil, refusal)
		case !c.isRecent(time.Now()):
			s.refuseClick(ctx, e, c, nil, forbidden("its time is more than five minutes from the cluster's; click again"))
		default:
			// A redelivery has a new envelope and the same payload.
			s.handleClick(ctx, e, c, callbackDigest(e.name, payload))
		}
	})
}

func (c *click) isRecent(now time.Time) bool {
	whole, _, _ := strings.Cut(c.Actions[0].TS, ".")
	seconds, err := strconv.ParseInt(whole, 10, 40)
	return err == nil && now.Sub(time.Unix(seconds, 0)).Abs() <= maxClickAge
}

// routeClick finds the channel of a click among those of the connection's app. Slack sends a click
// to any one connection, so the token that opened it says nothing about the tenant. The request's
// digest, which covers the tenant's ID, does. The channel's own token must also belong to the app.
// With a refusal, the channel is the one through which to tell the user, if there is one.
func (s *Service) routeClick(ctx context.Context, channels []socketChannel, c *click) (teller *endpoint, refusal error) {
	for _, ch := range channels {
		if !c.isFor(ch.endpoint) {
			continue
		}
		sameConversation := ch.Settings.Conversation == c.Container.Conversation
		owns, err := s.hasRequest(ctx, ch.endpoint, c.vote)
		switch {
		case owns && sameConversation && ch.link.awaitProof(ctx):
			return ch.endpoint, nil
		case owns && sameConversation:
			teller, refusal = ch.endpoint, forbidden("Slack has not accepted the app-level token of channel "+ch.name+"; ask an administrator to run creto channel test "+ch.name)
		case owns && (refusal == nil || refusal == errNoRequest):
			teller, refusal = ch.endpoint, forbidden("no notification channel uses this conversation any more; decide in the console")
		case sameConversation && teller == nil && ch.link.awaitProof(ctx):
			if teller, refusal = ch.endpoint, err; err == nil {
				refusal = errNoRequest
			}
		}
	}
	return teller, refusal
}

// hasRequest reports whether the request of a vote belongs to a channel's tenant.
func (s *Service) hasRequest(ctx context.Context, e *endpoint, v *vote) (found bool, err error) {
	// The leader sent the card, and it has applied the request unless it was elected a moment ago.
	var unapplied bool
	read := func(state *approvalapi.State) error {
		a, ok := oversight.GetApproval(state.View, v.ballot.Request)
		found, unapplied = ok && a.RequestDigest == v.ballot.RequestDigest, v.ballot.Request >= state.NextIndex()
		return nil
	}
	if err = s.cfg.Approvals.Read(ctx, e.tenant, cretov1.Consistency_CONSISTENCY_STALE, read); err == nil && unapplied {
		err = s.readCurrent(ctx, e.tenant, read)
	}
	return found && err == nil, err
}

// awaitProof reports whether the link's token belongs to its app, once it has been tried.
func (l *link) awaitProof(ctx context.Context) bool {
	select {
	case <-l.checked:
	case <-l.stopped:
	case <-ctx.Done():
	}
	_, proven, _ := l.status()
	return proven
}
