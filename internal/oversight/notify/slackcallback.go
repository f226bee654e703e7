package notify

import (
	"context"
	"encoding/json"
	"net/http"
	"net/url"
	"strconv"
	"strings"

	"github.com/slack-go/slack"

	"github.com/creto-systems/creto/internal/oversight/approvalapi"
	"github.com/creto-systems/creto/internal/oversight/channel"
	"github.com/creto-systems/creto/ledger/outbox"
	"github.com/creto-systems/creto/oversight/approver"
	"github.com/creto-systems/creto/oversight/kind"
)

// click is the part of a block_actions payload that matters.
type click struct {
	Type string `json:"type"`
	App  string `json:"api_app_id"`
	Team struct {
		ID string `json:"id"`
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
	} `json:"actions"`
}

var errBadClick = &httpError{http.StatusBadRequest, "the payload is not a button click"}

// parseClick returns a callback's payload and its vote, which is nil for a link button.
func parseClick(body []byte) (*click, *vote, error) {
	form, err := url.ParseQuery(string(body))
	c := new(click)
	if err != nil || json.Unmarshal([]byte(form.Get("payload")), c) != nil || c.Type != "block_actions" || len(c.Actions) != 1 {
		return nil, nil, errBadClick
	}
	choice, ok := choices[c.Actions[0].ID]
	if !ok {
		return c, nil, nil
	}
	v, parts := &vote{choice: choice}, strings.Split(c.Actions[0].Value, ":")
	v.ballot.Request, err = strconv.ParseUint(parts[0], 10, 64)
	if err != nil || len(parts) != 3 || !parseDigest(&v.ballot.RequestDigest, parts[1]) || !parseDigest(&v.ballot.Revision, parts[2]) {
		return nil, nil, errBadClick
	}
	return c, v, nil
}

func verifySlack(secret string, header http.Header, body []byte) bool {
	verifier, err := slack.NewSecretsVerifier(header, secret)
	if err == nil {
		_, err = verifier.Write(body)
	}
	return err == nil && verifier.Ensure() == nil
}

// ServeSlack receives a click for the path values "tenant" and "channel". It acknowledges the click
// only after the vote is committed or refused.
func (s *Service) ServeSlack(w http.ResponseWriter, r *http.Request) {
	if err := s.slackDecision(w, r); err != nil {
		code, message := s.explain(err)
		http.Error(w, message, code)
	}
}

func (s *Service) slackDecision(w http.ResponseWriter, r *http.Request) error {
	body, err := readBody(w, r)
	if err != nil {
		return err
	}
	// Each click has its own action_ts, so the body identifies it.
	digest := callbackDigest(r.PathValue("channel"), body)
	var (
		e       *endpoint
		c       *click
		v       *vote
		req     *request
		refusal error
	)
	err = s.withEndpoint(r, channel.Slack, func(state *approvalapi.State, found *endpoint) (err error) {
		if e = found; !verifySlack(e.Secrets.SigningSecret, r.Header, body) {
			return errUnauthorized
		}
		if c, v, err = parseClick(body); err != nil || v == nil {
			return err
		}
		if c.Team.ID != e.Settings.Team || c.App != e.Settings.App {
			return &httpError{http.StatusForbidden, "the callback is from another Slack workspace or app"}
		}
		if outbox.SeenCallback(state.View, digest) {
			return errReplayed
		}
		req, refusal = identifyVoter(state, e, c, v)
		return nil
	})
	if err != nil || v == nil {
		return err
	}
	if err := s.recordCallback(r.Context(), e.tenant, digest); err != nil {
		return err
	}
	var state kind.State
	switch {
	case refusal != nil:
	case v.repeats(req):
		state = req.State
	default:
		state, refusal = s.cast(r.Context(), e.tenant, v)
	}
	w.Header().Set("Content-Length", "0")
	w.WriteHeader(http.StatusOK)
	_ = http.NewResponseController(w).Flush() // Slack waits three seconds, and the reply can take longer
	s.replyToClick(context.WithoutCancel(r.Context()), e, c, req, state, refusal)
	return nil
}

// identifyVoter completes a vote. Its error explains a refusal to the Slack user.
func identifyVoter(state *approvalapi.State, e *endpoint, c *click, v *vote) (*request, error) {
	req, err := readRequest(state, v.ballot.Request)
	if err != nil {
		return nil, errNoRequest
	}
	// In an Enterprise organization, a member's team can be the organization.
	if c.User.Team != e.Settings.Team && c.User.Team != c.Enterprise.ID {
		return req, &httpError{http.StatusForbidden, "members of other workspaces cannot decide"}
	}
	human, ok := approver.Find(state.View, approver.BySlack, kind.SlackDigest(e.tenant, c.User.ID))
	if !ok {
		return req, &httpError{http.StatusForbidden, "your Slack account is not linked to an approver; ask an administrator to run creto approver set NAME --slack " + c.User.ID}
	}
	v.ballot.ActionDigest, v.by = req.ActionDigest, kind.Actor{Human: human, Assurance: kind.AssuranceSlack, Channel: e.name}
	return req, nil
}

// replyToClick tells the user what the click did, and repairs a card whose request was already decided.
func (s *Service) replyToClick(ctx context.Context, e *endpoint, c *click, req *request, state kind.State, refusal error) {
	ctx, cancel := context.WithTimeout(ctx, outbox.SendTimeout)
	defer cancel()
	text := confirmation(state)
	if refusal != nil {
		_, why := s.explain(refusal)
		text = "Your decision did not count: " + why + "."
	}
	api := s.slackClient(e)
	_, err := api.PostEphemeralContext(ctx, c.Container.Conversation, c.User.ID, slack.MsgOptionText(text, true))
	if err == nil && req != nil && !req.pending() {
		_, _, _, err = api.UpdateMessageContext(ctx, c.Container.Conversation, c.Container.TS, card(req, ""))
	}
	if err != nil {
		s.cfg.Logger.Warn("cannot reply to a Slack click", "tenant", e.tenant, "channel", e.name, "err", withoutURL(err))
	}
}
