package connection

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"golang.org/x/oauth2"
	"golang.org/x/oauth2/clientcredentials"

	"github.com/creto-systems/creto/access/kind"
)

const (
	// refreshMargin is how long before its expiry an access token is replaced.
	refreshMargin = 30 * time.Second
	// maxTokens is the size of the two tokens that still fits an event after encryption and encoding.
	maxTokens = kind.MaxSealedTokens * 2 / 3
)

// grant is the content of a connection's addendum. It names the endpoints that issued the tokens, so
// later metadata cannot have them sent elsewhere.
type grant struct {
	Client        registration `cbor:"1,keyasint"`
	Resource      string       `cbor:"2,keyasint"` // empty if requests omit it
	TokenURL      string       `cbor:"3,keyasint"`
	RevocationURL string       `cbor:"4,keyasint,omitempty"`
	Tokens        tokens       `cbor:"5,keyasint,omitzero"`
	Key           [32]byte     `cbor:"6,keyasint,omitzero"` // encrypts rotated tokens
}

// tokens is a token response. Its times are Unix milliseconds, or 0 without an expiry.
type tokens struct {
	Access    string `cbor:"1,keyasint"`
	Refresh   string `cbor:"2,keyasint,omitempty"`
	RefreshAt int64  `cbor:"3,keyasint,omitzero"`
	Expires   int64  `cbor:"4,keyasint,omitzero"`
}

func (s *Service) passed(millis int64) bool { return millis != 0 && s.now().UnixMilli() >= millis }

// endpointError is a token endpoint's refusal. It omits the response's text, which can repeat a secret.
type endpointError struct {
	status int
	code   string
	advice string
}

func (e *endpointError) Error() string {
	return fmt.Sprintf("the authorization server answered with status %d and error %.64q%s", e.status, e.code, e.advice)
}

// temporary reports whether the same request can succeed later. An answer without an OAuth error can
// come from a proxy. GitHub sends its errors with status 200.
func (e *endpointError) temporary() bool {
	return e.status >= http.StatusInternalServerError || e.status == http.StatusTooManyRequests ||
		e.status == http.StatusRequestTimeout ||
		slices.Contains([]string{"", "server_error", "slow_down", "temporarily_unavailable"}, e.code)
}

// credentials returns the client's secret, if any, and how to send it.
func (s *Service) credentials(server Server, client registration) (secret string, style oauth2.AuthStyle, err error) {
	if secret = client.Secret; server.SecretFile != "" {
		if secret, err = s.cfg.ReadSecret(server.SecretFile); err != nil {
			s.cfg.Logger.Error("cannot read an MCP server's client secret", "server", server.Name, "err", err)
			return "", 0, errors.New("oauth.client_secret_file cannot be read; the node's log has the details")
		}
	}
	if secret == "" || client.Method == secretInForm {
		return secret, oauth2.AuthStyleInParams, nil
	}
	return secret, oauth2.AuthStyleInHeader, nil
}

// requestTokens redeems a code or a refresh token. It uses package clientcredentials for both, because
// a refresh through oauth2.Config cannot have the resource parameter.
func (s *Service) requestTokens(ctx context.Context, server Server, g *grant, form url.Values) (tokens, error) {
	secret, style, err := s.credentials(server, g.Client)
	if err != nil {
		return tokens{}, err
	}
	if g.Resource != "" {
		form.Set("resource", g.Resource)
	}
	config := clientcredentials.Config{ClientID: g.Client.ID, ClientSecret: secret, AuthStyle: style, TokenURL: g.TokenURL, EndpointParams: form}
	t, err := config.Token(context.WithValue(ctx, oauth2.HTTPClient, server.httpClient()))
	if refused, ok := errors.AsType[*oauth2.RetrieveError](err); ok {
		return tokens{}, &endpointError{refused.Response.StatusCode, refused.ErrorCode, advice(server, refused.ErrorCode)}
	}
	switch {
	case err != nil:
		return tokens{}, fmt.Errorf("the authorization server gave no valid answer: %w", err)
	case t.Type() != "Bearer":
		return tokens{}, fmt.Errorf("the authorization server issued a token of type %.32q, but Creto supports only Bearer", t.Type())
	case len(t.AccessToken)+len(t.RefreshToken) > maxTokens:
		return tokens{}, fmt.Errorf("the authorization server issued tokens of more than %d bytes", maxTokens)
	}
	out := tokens{Access: t.AccessToken, Refresh: t.RefreshToken} // the library keeps a refresh token that was not rotated
	if !t.Expiry.IsZero() {
		lifetime := time.Until(t.Expiry)
		expires := s.now().Add(lifetime)
		out.Expires, out.RefreshAt = expires.UnixMilli(), expires.Add(-min(refreshMargin, lifetime/2)).UnixMilli()
	}
	return out, nil
}

// revoke ends a grant at the authorization server (RFC 7009).
func (s *Service) revoke(ctx context.Context, server Server, g *grant) error {
	if g.RevocationURL == "" {
		return errors.New("the authorization server has no revocation endpoint")
	}
	secret, style, err := s.credentials(server, g.Client)
	if err != nil {
		return err
	}
	form := url.Values{"token": {cmp.Or(g.Tokens.Refresh, g.Tokens.Access)}}
	if style == oauth2.AuthStyleInParams {
		if form.Set("client_id", g.Client.ID); secret != "" {
			form.Set("client_secret", secret)
		}
	}
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, g.RevocationURL, strings.NewReader(form.Encode()))
	if err != nil {
		return err
	}
	req.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	if style == oauth2.AuthStyleInHeader {
		req.SetBasicAuth(url.QueryEscape(g.Client.ID), url.QueryEscape(secret))
	}
	resp, err := server.httpClient().Do(req)
	if err != nil {
		return err
	}
	resp.Body.Close()
	if resp.StatusCode/100 != 2 {
		return fmt.Errorf("the authorization server answered with status %d", resp.StatusCode)
	}
	return nil
}
