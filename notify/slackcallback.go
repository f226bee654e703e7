package notify

import (
	"context"
	"errors"
	"net/http"
	"net/url"

	"github.com/slack-go/slack"

	"github.com/creto-systems/creto/internal/fips"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/outbox"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/notify/channel"
	"github.com/creto-systems/creto/oversight/approvalapi"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

var errBusy = &httpError{http.StatusServiceUnavailable, "the node is stopping or has too many clicks in progress; try again"}

// ServeSlack receives a click for the path values "tenant" and "channel". Slack waits only three
// seconds, so the click is acknowledged once its signature is checked, and the vote follows.
func (s *Service) ServeSlack(w http.ResponseWriter, r *http.Request) {
	if err := s.acceptSlackCallback(w, r); err != nil {
		code, message := s.explain(err)
		http.Error(w, message, code)
	}
}

func (s *Service) acceptSlackCallback(w http.ResponseWriter, r *http.Request) error {
	body, err := readBody(w, r)
	if err != nil {
		return err
	}
	tenant, err := nhi.ParseID(r.PathValue("tenant"))
	name := r.PathValue("channel")
	if err != nil || outbox.CheckName(name) != nil {
		return errUnauthorized
	}
	// Each click has its own action_ts, so the body identifies it.
	digest := callbackDigest(name, body)
	var e *endpoint
	authenticate := func(state *approvalapi.State) error {
		if e = slackEndpoint(state, name); e == nil || !verifySlack(e.Secrets.SigningSecret, r.Header, body) {
			return errUnauthorized
		}
		if outbox.SeenCallback(state.View, digest) {
			return errReplayed
		}
		return nil
	}
	// Local state needs no leader. The vote checks the channel again against the current state.
	err = s.cfg.Approvals.Read(r.Context(), tenant, cretov1.Consistency_CONSISTENCY_STALE, authenticate)
	if err != nil && !errors.Is(err, errReplayed) { // this node may not have the channel yet
		err = s.cfg.Approvals.Current(r.Context(), tenant, authenticate)
	}
	if errors.Is(err, ledger.ErrNotFound) {
		return errUnauthorized
	} else if err != nil {
		return err
	}
	c, err := parseClickForm(body)
	if err != nil || c.vote == nil {
		return err
	}
	if !c.isFor(e) {
		return errForeignClick
	}
	if !s.clicks.start(r.Context(), tenant.String(), func(ctx context.Context) { s.handleClick(ctx, e, c, digest) }) {
		return errBusy
	}
	return nil
}

// slackEndpoint returns nil unless a tenant has a usable Slack channel with the name.
func slackEndpoint(state *approvalapi.State, name string) *endpoint {
	c, ok := outbox.GetChannel(state.View, name)
	if !ok || c.Type != channel.Slack {
		return nil
	}
	e, _ := openEndpoint(state, c)
	return e
}

// verifySlack refuses everything for a channel without a signing secret, since anyone can sign
// with an empty key.
func verifySlack(secret string, header http.Header, body []byte) bool {
	if secret == "" || fips.CheckHMACKey("a Slack signing secret", secret) != nil {
		return false
	}
	verifier, err := slack.NewSecretsVerifier(header, secret)
	if err == nil {
		_, err = verifier.Write(body)
	}
	return err == nil && verifier.Ensure() == nil
}

func parseClickForm(body []byte) (*click, error) {
	form, err := url.ParseQuery(string(body))
	if err != nil {
		return nil, errBadClick
	}
	return parseClick([]byte(form.Get("payload")))
}
