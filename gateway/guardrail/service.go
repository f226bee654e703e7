// Package guardrail asks a company's own service whether the text of a prompt may go to a provider.
// It speaks LiteLLM's generic guardrail API, and has no detectors of its own.
package guardrail

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"time"

	"github.com/creto-systems/creto/gateway/cloudauth"
	"github.com/creto-systems/creto/gateway/wire"
	"github.com/creto-systems/creto/internal/outproxy"
	"github.com/creto-systems/creto/internal/redact"
)

// A response can repeat the request, with up to maxEscape bytes for each byte.
const (
	responseRoom = 1 << 20
	maxEscape    = 6
	maxRepeated  = 32 << 20
)

// errLongAnswer never counts as an allowed failure, because the answer may be a block.
const errLongAnswer = Problem("its answer is too long")

// A Verdict is the outcome of a check, as evidence and metrics name it.
type Verdict string

// The verdicts.
const (
	Passed        Verdict = "passed"
	Partial       Verdict = "passed_partial" // it passed what it could check
	Blocked       Verdict = "blocked"
	Rewrite       Verdict = "blocked_rewrite"    // the service asked to change the text
	Unreadable    Verdict = "blocked_unreadable" // the service cannot check the prompt, or a part that it must
	Failed        Verdict = "blocked_failure"
	FailedAllowed Verdict = "allowed_failure"
)

// Allows reports whether the prompt may go to the provider.
func (v Verdict) Allows() bool { return v == Passed || v == Partial || v == FailedAllowed }

// Prompt is what a service learns about a call.
type Prompt struct {
	wire.Content
	Agent, Account, Model string
	Call, Session         string // each can be empty
}

// Result is the outcome of [Service.Check].
type Result struct {
	Verdict Verdict
	// Reason is the service's own. It can quote the prompt, so only the caller may see it.
	Reason string
	// Part names the part of the request that caused a block.
	Part string
	// Gaps is what the service did not check, if the verdict is Partial or Unreadable.
	Gaps wire.Gaps
	// Err is the cause of a failure: a [Problem], or an error of the connection.
	Err error
	// Duration is that of the request to the service, or 0 if every text had passed before.
	Duration time.Duration
}

// A Problem says why a check failed. It quotes nothing that the service sent.
type Problem string

func (p Problem) Error() string { return string(p) }

// Service is a client of one guardrail service. It is safe for concurrent use.
type Service struct {
	Name string // in evidence, metrics and errors

	config    *Config
	endpoint  string
	key       func() (string, error)
	transport outproxy.Transport
	passed    *cache
}

// New takes a checked configuration with a URL. It calls key for each request.
func New(c *Config, key func() (string, error)) *Service {
	u := c.endpoint()
	return &Service{
		Name: cmp.Or(c.Name, u.Hostname()), config: c, endpoint: u.String(), key: key, passed: newCache(),
		transport: outproxy.New(&http.Transport{
			Proxy: http.ProxyFromEnvironment, DialContext: (&net.Dialer{Timeout: c.MaxDelay()}).DialContext, TLSHandshakeTimeout: c.MaxDelay(),
			ForceAttemptHTTP2: true, MaxIdleConnsPerHost: 256, IdleConnTimeout: 50 * time.Second,
		}),
	}
}

// CloseIdleConnections does nothing if s is nil.
func (s *Service) CloseIdleConnections() {
	if s != nil {
		s.transport.CloseIdleConnections()
	}
}

// Check sends the service the entries that it has not passed yet.
func (s *Service) Check(ctx context.Context, p Prompt) Result {
	if kind, part := s.config.Forbidden(p.Gaps); kind != "" {
		return Result{Verdict: Unreadable, Gaps: p.Gaps, Reason: fmt.Sprintf(
			"%s has content of the kind %q. Remove it, or ask the gateway's operator to set block_unchecked without that kind", part, kind)}
	}
	r := s.checkEntries(ctx, &p)
	if r.Verdict == Passed && len(p.Gaps) > 0 {
		r.Verdict, r.Gaps = Partial, p.Gaps
	}
	return r
}

func (s *Service) checkEntries(caller context.Context, p *Prompt) Result {
	entries, digests := s.passed.unchecked(p)
	if len(entries) == 0 {
		return Result{Verdict: Passed}
	}
	ctx, cancel := context.WithTimeout(caller, s.config.MaxDelay())
	defer cancel()
	start := time.Now()
	r, err := s.ask(ctx, p, entries)
	r.Err, r.Duration = err, max(time.Since(start), 1)
	switch {
	// A caller must not skip the check by disconnecting.
	case err != nil && s.config.OnFailure == "allow" && caller.Err() == nil && !errors.Is(err, errLongAnswer):
		r.Verdict = FailedAllowed
	case err != nil:
		r.Verdict = Failed
	case r.Verdict == Passed:
		s.passed.add(digests)
	default:
		r.Part = s.locate(ctx, p, entries)
	}
	return r
}

func (s *Service) ask(ctx context.Context, p *Prompt, entries []wire.Entry) (Result, error) {
	key, err := s.key()
	if err != nil {
		return Result{}, fmt.Errorf("%w: %w", Problem("its key cannot be read"), err)
	}
	secrets := append(redact.InURL(s.config.URL), key)
	answer, err := s.post(redact.With(ctx, secrets...), key, s.encode(p, entries))
	if err != nil {
		return Result{}, err
	}
	r, err := readVerdict(answer, entries)
	if r.Reason != "" {
		r.Reason = secrets.Text(r.Reason)
	}
	return r, err
}

// post follows no redirect.
func (s *Service) post(ctx context.Context, key string, b body) ([]byte, error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, s.endpoint, nil)
	if err != nil {
		return nil, err
	}
	req.ContentLength, req.GetBody = b.size(), b.reader
	req.Body, _ = b.reader() // it cannot fail
	// The empty Idempotency-Key is not sent. It lets the transport retry on a connection that was closed.
	req.Header = http.Header{"Content-Type": {"application/json"}, "User-Agent": {"creto"}, "Idempotency-Key": nil}
	_ = cloudauth.Key(key).Authorize(req, nil, cmp.Or(s.config.KeyHeader, "X-Api-Key")) // a static key cannot fail
	resp, err := s.transport.RoundTrip(req)
	if err != nil {
		return nil, err
	}
	defer resp.Body.Close()
	if resp.StatusCode/100 != 2 {
		return nil, Problem(fmt.Sprintf("it answered with status %d", resp.StatusCode))
	}
	limit := responseRoom + min(maxEscape*req.ContentLength, maxRepeated)
	answer, err := io.ReadAll(io.LimitReader(resp.Body, limit+1))
	if int64(len(answer)) > limit {
		return nil, errLongAnswer
	}
	return answer, err
}
