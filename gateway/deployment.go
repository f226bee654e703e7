package gateway

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"os"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/creto-systems/creto/gateway/cloudauth"
	"github.com/creto-systems/creto/gateway/guardrail"
	"github.com/creto-systems/creto/gateway/outage"
	"github.com/creto-systems/creto/gateway/wire"
	"github.com/creto-systems/creto/internal/outproxy"
	"github.com/creto-systems/creto/internal/redact"
	"github.com/creto-systems/creto/internal/secretfile"
)

// The circuit breaker opens after this many failures in a row, for this long after the last one.
const (
	breakerFailures = 3
	breakerPause    = 10 * time.Second
)

// trialPeriod is how long a deployment counts as untried after it was loaded or got a new key.
const trialPeriod = time.Hour

// fault is why a deployment's calls keep failing. Without a cause, the deployment is untried.
type fault struct {
	cause string
	key   [sha256.Size]byte // digest of the key that failed
	since time.Time
	// lasting means that the provider refuses the key or the account.
	lasting bool
}

// deployment is a provider endpoint.
type deployment struct {
	DeploymentConfig
	base      *url.URL
	urlKeys   redact.Secrets
	provider  string // see routingProvider
	atMaker   bool   // the host is Anthropic's, OpenAI's or Google's, which serve only their own models
	allowed   uint64 // the allowance
	revision  [8]byte
	transport outproxy.Transport
	source    cloudauth.Source
	guardrail *guardrail.Service // nil without one

	services outage.Services

	answered    atomic.Bool // since the deployment was loaded
	failures    atomic.Int64
	lastFailure atomic.Int64          // Unix ns
	fault       atomic.Pointer[fault] // nil after a success
	disabled    sync.Map              // has the models for which the ledger refuses calls after an overrun
}

// newDeployment takes a configuration that is complete.
func newDeployment(c DeploymentConfig) (*deployment, error) {
	d := &deployment{DeploymentConfig: c, source: c.newSource(), provider: c.routingProvider()}
	d.atMaker = slices.Contains([]string{"anthropic", "openai", "gemini"}, c.HostProvider())
	var urlErr, allowanceErr, guardrailErr error
	d.base, urlErr = url.Parse(c.URL)
	d.allowed, allowanceErr = c.allowance()
	d.guardrail, guardrailErr = c.newGuardrail()
	_, keyErr := c.Key()
	if err := errors.Join(urlErr, allowanceErr, keyErr, guardrailErr); err != nil {
		return nil, deploymentError{c.Name, err}
	}
	sum := sha256.Sum256(fmt.Appendf(nil, "%d %d %v %d %d %q %q", c.Revision, c.ContextWindow, c.ContextWindows, *c.TemplateOverhead, c.ImageTokens, c.LimitField, c.AllowFields))
	d.revision, d.urlKeys = [8]byte(sum[:]), secretsInURL(*d.base)
	d.fault.Store(&fault{since: time.Now()})

	// A request on a connection that the server has just closed leaves an unresolved call. Local
	// model servers close idle connections after 5 s, and load balancers after 60 s.
	idle := 4 * time.Second
	if d.base.Scheme == "https" {
		idle = 50 * time.Second
	}
	d.transport = outproxy.New(&http.Transport{
		Proxy: http.ProxyFromEnvironment, DialContext: (&net.Dialer{Timeout: 10 * time.Second}).DialContext,
		TLSHandshakeTimeout: 10 * time.Second, ForceAttemptHTTP2: true, DisableCompression: true,
		MaxIdleConnsPerHost: 256, IdleConnTimeout: idle,
	})
	return d, nil
}

// Key returns the provider key, or "" if there is none. It reads the key file on every call, so a
// new key takes effect at once.
func (d *DeploymentConfig) Key() (string, error) { return readKey("provider key", d.KeyFile, d.KeyEnv) }

// readKey returns the key in a file or else an environment variable, or "" if neither is named.
func readKey(what, file, variable string) (string, error) {
	var key, source string
	switch {
	case file != "":
		text, err := secretfile.Read(file, secretfile.Options{Limit: 16 << 10})
		if err != nil {
			return "", fmt.Errorf("read %s: %w", what, err)
		}
		key, source = text, "the file "+file
	case variable != "":
		key, source = os.Getenv(variable), "the environment variable"
		if variablePattern.MatchString(variable) { // anything else could be a pasted key
			source += " " + variable
		}
	default:
		return "", nil
	}
	if key = strings.TrimSpace(key); key == "" {
		return "", fmt.Errorf("%s has no %s: it is empty or not set", source, what)
	}
	if strings.ContainsFunc(key, func(r rune) bool { return r <= ' ' || r > '~' }) {
		return "", fmt.Errorf("%s must contain the %s and nothing else", source, what)
	}
	return key, nil
}

func (d *deployment) serves(api wire.API) bool {
	return slices.Contains(d.APIs, api.Family().String())
}

// unbilled reports whether the provider charges nothing for a response with a status.
func (d *deployment) unbilled(status int) bool {
	switch {
	case status/100 == 3:
		return true
	case d.UnbilledStatuses != nil:
		return slices.Contains(d.UnbilledStatuses, status)
	case status == http.StatusBadRequest && d.onAzure(): // see settleAzureRejection
		return false
	case status == http.StatusInternalServerError: // Google does not charge for its internal errors
		return d.Platform == PlatformVertex || d.Platform == PlatformGemini
	}
	return slices.Contains(defaultUnbilled, status)
}

// reportSuccess tells the circuit breaker that the provider has answered.
func (d *deployment) reportSuccess() {
	d.answered.Store(true)
	d.failures.Store(0)
	d.fault.Store(nil)
}

// reportFailure tells the circuit breaker about a failed attempt. lasting means that no retry can help.
// Operators see the cause, so it must not quote the provider.
func (d *deployment) reportFailure(cause string, lasting bool) {
	d.lastFailure.Store(time.Now().UnixNano())
	if d.failures.Add(1) >= breakerFailures || lasting {
		d.fault.Store(&fault{cause, d.keyDigest(), time.Now(), lasting})
	}
}

func (d *deployment) keyDigest() [sha256.Size]byte {
	key, _ := d.Key() // Gateway.Problem reports the error
	return sha256.Sum256([]byte(key))
}

// currentFault returns nil if nothing speaks against the deployment. A new key makes a failure obsolete,
// which matters for a fallback: it may get no call for months.
func (d *deployment) currentFault() *fault {
	f := d.fault.Load()
	if f != nil && f.cause != "" && f.key != d.keyDigest() {
		d.fault.CompareAndSwap(f, &fault{since: time.Now()})
		f = d.fault.Load()
	}
	if f != nil && f.cause == "" && time.Since(f.since) > trialPeriod {
		return nil
	}
	return f
}

func (d *deployment) breakerOpen() bool {
	return d.failures.Load() >= breakerFailures && time.Since(time.Unix(0, d.lastFailure.Load())) < breakerPause
}
