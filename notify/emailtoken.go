package notify

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"strings"
	"sync"
	"time"

	"golang.org/x/oauth2"
	"golang.org/x/oauth2/clientcredentials"

	"github.com/creto-systems/creto/internal/lazy/regexp"
	"github.com/creto-systems/creto/ledger/outbox"
	"github.com/creto-systems/creto/notify/channel"
)

const (
	tokenTimeout = 20 * time.Second
	// tokenMargin is how long before its expiry a token is replaced.
	tokenMargin = 2 * time.Minute
	// maxTokenAge also applies to tokens without an expiry.
	maxTokenAge     = time.Hour
	maxCachedTokens = 1024
)

// tokenCache holds the OAuth access tokens of e-mail channels. The zero value is ready to use.
type tokenCache struct {
	mu     sync.Mutex
	tokens map[string]cachedToken // by tokenKey
}

type cachedToken struct {
	value   string
	expires time.Time
}

// tokenKey differs between channels, and changes with a channel's credentials.
func tokenKey(e *endpoint) string {
	s := e.Settings
	return string(e.mac("token", e.tenant.String(), e.name, s.OAuthTokenURL, s.OAuthClientID, s.OAuthScope, e.Secrets.ClientSecret))
}

// get returns a channel's access token, and whether it came from the cache.
func (c *tokenCache) get(ctx context.Context, client *http.Client, e *endpoint) (token string, cached bool, err error) {
	key := tokenKey(e)
	c.mu.Lock()
	old := c.tokens[key]
	c.mu.Unlock()
	if time.Now().Before(old.expires) {
		return old.value, true, nil
	}
	fresh, err := requestToken(ctx, client, e)
	if err != nil {
		return "", false, err
	}
	now := time.Now()
	lifetime := maxTokenAge
	if !fresh.Expiry.IsZero() {
		lifetime = min(lifetime, fresh.Expiry.Sub(now)-tokenMargin)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	maps.DeleteFunc(c.tokens, func(_ string, t cachedToken) bool { return !now.Before(t.expires) })
	if c.tokens == nil || len(c.tokens) >= maxCachedTokens {
		c.tokens = make(map[string]cachedToken)
	}
	c.tokens[key] = cachedToken{fresh.AccessToken, now.Add(lifetime)}
	return fresh.AccessToken, false, nil
}

func (c *tokenCache) forget(e *endpoint) {
	c.mu.Lock()
	defer c.mu.Unlock()
	delete(c.tokens, tokenKey(e))
}

// requestToken uses the client credentials grant. Its errors quote no free text from the response,
// which can hold a token or the secret in any encoding.
func requestToken(ctx context.Context, client *http.Client, e *endpoint) (*oauth2.Token, error) {
	ctx, cancel := context.WithTimeout(context.WithValue(ctx, oauth2.HTTPClient, client), tokenTimeout)
	defer cancel()
	grant := clientcredentials.Config{
		TokenURL: e.Settings.OAuthTokenURL, ClientID: e.Settings.OAuthClientID, ClientSecret: e.Secrets.ClientSecret,
		Scopes:    strings.Fields(cmp.Or(e.Settings.OAuthScope, channel.MicrosoftSMTPScope)),
		AuthStyle: oauth2.AuthStyleInParams,
	}
	token, err := grant.Token(ctx)
	if err == nil {
		return token, nil
	}
	if refusal, ok := errors.AsType[*oauth2.RetrieveError](err); ok {
		failure := &outbox.SendError{Err: tokenRefusal(refusal.Response.StatusCode, refusal.ErrorCode, refusal.ErrorDescription)}
		if status, ok := errors.AsType[*outbox.SendError](httpFailure(refusal.Response)); ok && status.RateLimited {
			failure.RateLimited, failure.RetryAfter = true, status.RetryAfter
		}
		return nil, failure
	}
	if ctx.Err() != nil {
		return nil, unanswered("the OAuth token endpoint did not answer within %s", tokenTimeout)
	}
	if transport, ok := errors.AsType[*url.Error](err); ok {
		return nil, fmt.Errorf("cannot reach the OAuth token endpoint: %w", explainTLS(transport.Err))
	}
	return nil, errors.New("the OAuth token endpoint returned no access token; check oauth_token_url")
}

var entraCode = regexp.MustCompile(`^AADSTS[0-9]{1,9}\b`)

// tokenFixes has the error codes of RFC 6749, section 5.2, and common ones of Microsoft Entra ID.
var tokenFixes = map[string]string{
	"invalid_client":         "check oauth_client_id and the client secret",
	"invalid_grant":          "check that the application may use the client credentials grant",
	"invalid_request":        "check oauth_token_url and oauth_scope",
	"invalid_scope":          "check oauth_scope",
	"unauthorized_client":    "check that the application may use the client credentials grant",
	"unsupported_grant_type": "check that the application may use the client credentials grant",

	"AADSTS90002":   "check the directory (tenant) ID in oauth_token_url",
	"AADSTS700016":  "the directory has no such application; check oauth_client_id and the directory (tenant) ID in oauth_token_url",
	"AADSTS7000215": "the client secret is wrong; use the secret's value, not its ID",
	"AADSTS7000222": "the client secret has expired; create a new one and add the channel again",
}

func tokenRefusal(status int, code, description string) error {
	answer := fmt.Sprint(status)
	if tokenFixes[code] != "" {
		answer += " " + code
	}
	entra := entraCode.FindString(description)
	fix := cmp.Or(tokenFixes[entra], tokenFixes[code], "check oauth_token_url")
	if status == http.StatusTooManyRequests || status/100 == 5 {
		fix = "the request will be retried"
	}
	return fmt.Errorf("the OAuth token endpoint answered %s: %s", strings.TrimSpace(answer+" "+entra), fix)
}
