package openid

import (
	"context"
	"crypto/sha256"
	"errors"
	"net/http"
	"net/url"
	"strings"
	"sync"
	"time"

	"github.com/coreos/go-oidc/v3/oidc"

	"github.com/creto-systems/creto/internal/ctxtime"
)

// secretInterval spaces out the checks of a working client, which providers log as failed sign-ins.
const secretInterval = time.Hour

// MaxOutageGrace limits [Config.OutageGrace].
const MaxOutageGrace = 8 * time.Hour

// CheckOutageGrace refuses a period that is too long, or too short for a second token.
func CheckOutageGrace(d time.Duration) error {
	if d != 0 && (d < 2*time.Hour || d > MaxOutageGrace) {
		return errors.New("write a time from 2h to 8h, or 0s to end logins within an hour")
	}
	return nil
}

// outageError is a failure that says nothing about the person.
type outageError struct{ error }

func (e outageError) Unwrap() error { return e.error }

// IsOutage reports whether an error means that the provider is unreachable or failing. A refusal is
// no outage. Neither is a rate limit or a canceled request, which a caller can cause.
func IsOutage(err error) bool {
	if answer, ok := errors.AsType[*Error](err); ok {
		// The code server_error is not enough: Okta sends it with 400 when a token hook refuses a person.
		return answer.Status >= http.StatusInternalServerError || answer.Code == "temporarily_unavailable" && answer.Status != http.StatusTooManyRequests
	}
	return !errors.Is(err, context.Canceled) && (errors.As(err, new(outageError)) || errors.As(err, new(*url.Error)))
}

// Health is what a node knows about its provider.
type Health struct {
	Err            error // why sign-ins fail; nil if they do not
	ClientRejected bool  // the provider answers, but refuses the client's ID or secret
	LastGrant      Grant
	// Refused counts the people whose refresh the provider has refused since it last accepted anybody.
	// Keycloak answers for everybody as for a leaver while its directory is down.
	Refused int
}

// Grant is the result of a request for the tokens of a person who has an account. It shows an
// outage that the checks miss, because providers refuse a made-up code early.
type Grant struct {
	At      time.Time // zero if there has been none
	Failure string    // empty if it succeeded
}

type health struct {
	mu      sync.Mutex
	checked bool
	probed  Health // by the last check
	grant   Grant  // the latest, on any node
	// suspect means that a request has failed, so the next check must include the token endpoint.
	suspect bool
	refused map[string]bool // by subject
	// rejected is the answer to a request with the secret whose digest is in secret. It outlasts a check,
	// because some providers refuse a made-up code before they look at the secret.
	rejected error
	secret   [sha256.Size]byte
}

// Health returns false before the first check of [Provider.Watch].
func (p *Provider) Health() (_ Health, known bool) {
	h := &p.health
	h.mu.Lock()
	defer h.mu.Unlock()
	result := h.probed
	result.LastGrant = h.grant
	result.Refused = len(h.refused)
	switch {
	case result.Err != nil:
	case h.rejected != nil:
		result.Err = h.rejected
		result.ClientRejected = true
	case h.grant.Failure != "":
		result.Err = errors.New(h.grant.Failure)
	}
	return result, h.checked || result.Err != nil
}

// LearnGrant takes over another node's last grant, if that is later than this node's.
func (p *Provider) LearnGrant(g Grant) {
	h := &p.health
	h.mu.Lock()
	defer h.mu.Unlock()
	if g.At.After(h.grant.At) {
		h.setGrant(g)
	}
}

func (h *health) setGrant(g Grant) {
	h.grant = g
	if g.Failure == "" {
		h.refused = nil
	}
}

// maxRefused limits Health.Refused.
const maxRefused = 1000

// noteRefusal records a refresh that the provider has refused.
func (h *health) noteRefusal(subject string, err error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if answer, ok := errors.AsType[*Error](err); ok && answer.Denied() && len(h.refused) < maxRefused {
		if h.refused == nil {
			h.refused = make(map[string]bool)
		}
		h.refused[subject] = true
	}
}

// noteGrant records a success or an outage. A refusal shows neither.
func (h *health) noteGrant(who *Identity, err error) {
	if err == nil && IsOutage(who.GroupsErr) {
		err = who.GroupsErr
	}
	if err != nil && !IsOutage(err) {
		return
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	g := Grant{At: time.Now().Round(0)}
	if !g.At.After(h.grant.At) { // another node's clock is ahead
		g.At = h.grant.At.Add(1)
	}
	if err != nil {
		g.Failure = firstLine(err)
		h.suspect = true
	}
	h.setGrant(g)
}

func (h *health) suspectOutage() {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.suspect = true
}

// firstLine leaves out the error page that can follow an error's text.
func firstLine(err error) string {
	line, _, _ := strings.Cut(err.Error(), "\n")
	return strings.ToValidUTF8(line[:min(len(line), 200)], "?")
}

// noteClient records what a request for tokens shows about the client secret.
func (p *Provider) noteClient(err error) {
	secret, h := p.secretDigest(), &p.health
	h.mu.Lock()
	defer h.mu.Unlock()
	if answer, ok := errors.AsType[*Error](err); ok && answer.clientRejected() {
		h.rejected = answer
		h.secret = secret
	} else if err == nil {
		h.rejected = nil
	}
}

func (p *Provider) secretDigest() (digest [sha256.Size]byte) {
	if p.ClientSecret != nil {
		secret, _ := p.ClientSecret() // a request reports the error
		digest = sha256.Sum256([]byte(secret))
	}
	return digest
}

// Watch checks the provider at an interval until ctx ends.
func (p *Provider) Watch(ctx context.Context, interval time.Duration) error {
	var lastFull time.Time
	var lastSecret [sha256.Size]byte
	for h := &p.health; ; {
		secret := p.secretDigest()
		h.mu.Lock()
		full := h.suspect || h.probed.Err != nil || secret != lastSecret || time.Since(lastFull) >= secretInterval
		h.suspect = false
		h.mu.Unlock()
		if full {
			lastFull = time.Now()
			lastSecret = secret
		}
		result := p.check(ctx, full)
		h.mu.Lock()
		h.probed = result
		h.checked = true
		if secret != h.secret {
			h.rejected = nil
		}
		h.mu.Unlock()
		if err := ctxtime.Sleep(ctx, interval); err != nil {
			return err
		}
	}
}

// check reads the discovery document. If full, it also redeems a made-up code, which a provider refuses
// after it has authenticated the client.
func (p *Provider) check(ctx context.Context, full bool) Health {
	d, err := oidc.NewProvider(oidc.ClientContext(ctx, p.client), p.Issuer)
	if err != nil {
		return Health{Err: errors.New(firstLine(err))}
	}
	if !full {
		return Health{}
	}
	form := url.Values{"grant_type": {"authorization_code"}, "code": {"creto-health-check"}, "redirect_uri": {p.RedirectURI}, "code_verifier": {strings.Repeat("0", 43)}}
	err = p.post(ctx, d.Endpoint().TokenURL, form, false, nil)
	switch answer, answered := errors.AsType[*Error](err); {
	case answered && answer.clientRejected():
		return Health{Err: err, ClientRejected: true}
	case answered && !IsOutage(err):
		return Health{}
	}
	return Health{Err: err}
}
