package openid

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/url"
	"strings"

	"github.com/creto-systems/creto/internal/redact"
)

const maxResponse = 1 << 20 // bytes

// The ways to authenticate the client.
const (
	authBasic int32 = iota
	authForm
	authNone
)

// post sends a form as the client and decodes the JSON response into out, unless out is nil.
//
// Discovery does not say which authentication a registration allows, so post tries the next when
// the provider rejects the client. It repeats nothing else, because the first request may have used
// up the grant. golang.org/x/oauth2 cannot make these calls: it does not authenticate device
// requests, poll only once or revoke.
func (p *Provider) post(ctx context.Context, endpoint string, form url.Values, device bool, out any) error {
	if p.ClientSecret == nil {
		return p.postOnce(ctx, endpoint, form, authNone, "", out)
	}
	secret, err := p.ClientSecret()
	if err != nil {
		return err
	}
	last, methods := &p.browserAuth, authForm+1
	if device { // Entra ID treats a device grant as a public client's, and rejects the secret
		last, methods = &p.deviceAuth, authNone+1
	}
	var firstErr error
	for i, start := int32(0), last.Load(); i < methods; i++ {
		method := (start + i) % methods
		err := p.postOnce(ctx, endpoint, form, method, secret, out)
		e, answered := errors.AsType[*Error](err)
		if err == nil || answered && e.Pending() {
			last.Store(method)
			return err
		}
		// Without the secret, a provider may refuse a good grant. The cause is then the rejected secret.
		if answered && e.Denied() && method == authNone && firstErr != nil && p.discovered.Load().EntraCloud == "" {
			return firstErr
		}
		if !answered || !e.clientRejected() {
			return err
		}
		if firstErr == nil {
			firstErr = err
		}
	}
	return firstErr
}

func (p *Provider) postOnce(ctx context.Context, endpoint string, form url.Values, method int32, secret string, out any) error {
	form = maps.Clone(form)
	if method != authBasic {
		form.Set("client_id", p.ClientID)
	}
	if method == authForm {
		form.Set("client_secret", secret)
	}
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, endpoint, strings.NewReader(form.Encode()))
	if err != nil {
		return err
	}
	req.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	req.Header.Set("Accept", "application/json")
	if method == authBasic {
		req.SetBasicAuth(url.QueryEscape(p.ClientID), url.QueryEscape(secret))
	}
	resp, err := p.client.Do(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(io.LimitReader(resp.Body, maxResponse))
	if err != nil {
		return err
	}
	var failure struct {
		Error       string
		Description string `json:"error_description"`
	}
	_ = json.Unmarshal(body, &failure) // a proxy's error page has only a status
	if resp.StatusCode/100 != 2 || failure.Error != "" {
		return newError(resp.StatusCode, failure.Error, failure.Description, redact.Sent(req)) // the status can be 200
	}
	if out != nil && json.Unmarshal(body, out) != nil {
		return fmt.Errorf("%s did not answer with the expected JSON", endpoint)
	}
	return nil
}
