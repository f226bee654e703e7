package egress

import (
	"context"
	"crypto/rand"
	"encoding/base64"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/creto-systems/creto/sandbox/daemon/secrets"
	"github.com/creto-systems/creto/sandbox/kind"
)

// A lease is one sandbox's right to a secret.
type lease struct {
	*secrets.Secret
	placeholder string   // empty for delivery in memory
	variables   []string // that hold the placeholder or the file's name
	issued      bool     // the ledger issues the value for this sandbox
	start       time.Time
}

// newLease prefers the operator's secret to a built-in one of the same name, except in a run.
func (s *Session) newLease(name string) (*lease, error) {
	switch secret, ok := s.gateway.cfg.Secrets.Get(name); {
	case name == kind.InferenceSecret && s.hooks.IssueToken != nil && (!ok || s.isRun()):
		return s.inferenceLease()
	case ok && secret.Git && !s.isRun():
		return nil, fmt.Errorf("secret %q is a git secret, which only a run can use; start one with creto run --sandbox", name)
	case ok && secret.Git:
		return &lease{Secret: secret}, nil
	case ok && secret.Delivery == secrets.Memory:
		return &lease{Secret: secret, variables: []string{secret.Env + "_FILE"}}, nil
	case ok:
		return &lease{Secret: secret, variables: []string{secret.Env}}, nil
	}
	return nil, fmt.Errorf("the node has no secret %q; an operator can add it to the node's secrets", name)
}

func (s *Session) addSecret(ctx context.Context, name string) error {
	r := s.rules.Load()
	l, err := s.newLease(name)
	if err != nil {
		return err
	}
	l.start = time.Now()
	if l.Delivery == secrets.Proxy {
		l.placeholder = "creto-placeholder-" + rand.Text()
	}
	policies, no := l.check(r)
	if no != nil {
		return no
	}
	for _, other := range s.secrets {
		for _, variable := range l.variables {
			if slices.Contains(other.variables, variable) {
				return fmt.Errorf("secrets %q and %q both use the variable %s; ask for only one", other.Name, name, variable)
			}
		}
	}
	s.secrets = append(s.secrets, l)
	return s.meter.allow(ctx, r.flow(l.question(), kind.FlowAllowed, policies))
}

func (l *lease) file() string { return SecretsDir + "/" + l.Name }

func (l *lease) covers(to endpoint) bool {
	return l.placeholder != "" && l.MatchesHost(to.host, to.port)
}

func (l *lease) question() question {
	return question{action: kind.ActionSecret, secret: l.Name, delivery: string(l.Delivery)}
}

// check returns the policies that let the sandbox use the secret now.
func (l *lease) check(r *rules) ([]string, *refusal) {
	if l.TTL > 0 && time.Since(l.start) >= l.TTL {
		return nil, deny(ruleSecretExpired, "secret %s expired %s after the sandbox started; create a new sandbox", l.Name, l.TTL)
	}
	policies, no := r.decide(l.question(), nil)
	if no != nil && no.outcome == kind.FlowNeedsApproval {
		no.outcome, no.message = kind.FlowDenied, no.message+", but only connections and requests can be approved"
	}
	return policies, no
}

// inject replaces placeholders in the headers of a request that is within their secret's scope. It
// returns the secrets that it used, and the values that the response must not contain.
func (p *proxy) inject(out *http.Request, r *rules, q question) (used []*lease, values needles, _ *refusal) {
	s, ctx := p.session, out.Context()
	if s.isMCP(q) {
		values, no := p.authenticateMCP(out, q)
		return nil, values, no
	}
	_, mapped := s.gateway.mapping(p.endpoint)
	git := p.authenticateGit(out, q)
	if q.push != nil {
		q.push.foreign = p.hasForeignCredential(out.Header)
	}
	for _, l := range s.secrets {
		present := false
		if l.placeholder != "" && (!l.Git || l == git) {
			editHeaders(out.Header, func(text string) string {
				present = present || strings.Contains(text, l.placeholder)
				return text
			})
		}
		use := l.question()
		use.endpoint, use.method = q.endpoint, q.method
		if present && !l.Matches(q.host, q.port, q.method, q.path) {
			s.refuse(r, use, deny(ruleSecretScope, "the placeholder is sent as it is"))
			present = false
		}
		if !l.covers(p.endpoint) {
			continue
		}
		// A host can also return what an earlier request has sent.
		value, err := l.Value(ctx)
		values.add(value)
		if !present {
			continue
		}
		policies, no := l.check(r)
		switch {
		case no != nil:
		case p.scheme != "https" && !mapped && p.host != InferenceHost:
			no = deny(ruleSecretPlaintext, "secret %s is sent only over https", l.Name)
		case err != nil: // its text is about the node's files and servers
			no = failure(http.StatusBadGateway, "the node cannot read secret %s", l.Name)
		case s.meter.allow(ctx, r.flow(use, kind.FlowAllowed, policies)) != nil:
			no = errEnded
		}
		if no != nil {
			s.refuse(r, use, no)
			return nil, nil, no
		}
		editHeaders(out.Header, func(text string) string { return strings.ReplaceAll(text, l.placeholder, string(value)) })
		used = append(used, l)
	}
	if encoded, _, ok := basicCredentials(out.Header.Get("Authorization")); ok && len(used) > 0 {
		values.add([]byte(encoded))
	}
	if s.isRun() && p.host != InferenceHost && hasCretoToken(out.Header) {
		s.refuse(r, q, errUncounted)
		return nil, nil, errUncounted
	}
	values.add([]byte(p.proxyCredentials))
	if p.scrubs() { // the scrubber must be able to read the response
		for _, name := range []string{"Accept-Encoding", "Grpc-Accept-Encoding", "Sec-Websocket-Extensions"} {
			out.Header.Del(name)
		}
	}
	return used, values, nil
}

// editHeaders applies edit to each header value, and to the text inside Basic authorization.
func editHeaders(h http.Header, edit func(string) string) {
	for name, values := range h {
		for i, value := range values {
			if _, text, ok := basicCredentials(value); ok && name == "Authorization" {
				if edited := edit(text); edited != text {
					values[i] = "Basic " + base64.StdEncoding.EncodeToString([]byte(edited))
				}
			} else {
				values[i] = edit(value)
			}
		}
	}
}

func basicCredentials(header string) (encoded, text string, ok bool) {
	scheme, encoded, _ := strings.Cut(header, " ")
	decoded, err := base64.StdEncoding.DecodeString(encoded)
	return encoded, string(decoded), err == nil && strings.EqualFold(scheme, "Basic")
}
