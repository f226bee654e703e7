// Package cloudauth authorizes the gateway's requests to model providers, with a static key or
// with short-lived credentials from AWS, Google or Microsoft Entra.
package cloudauth

import (
	"context"
	"net/http"
	"strings"
)

// Source provides the credentials of one deployment. It is safe for concurrent use.
type Source interface {
	// Get returns a credential. It waits for a token service only if it has no valid one, and then
	// for a limited time. Its error is for the log; [Cause] has the part that callers may see.
	Get(ctx context.Context) (Credential, error)
}

// Credential authorizes requests.
type Credential interface {
	signer
	// Invalidate reports that the provider refused the credential, so that its source replaces it.
	Invalidate()
}

type signer interface {
	// Authorize adds the credential to a request that is otherwise complete. A static key goes in
	// keyHeader; other credentials ignore it.
	Authorize(req *http.Request, body []byte, keyHeader string) error
	// Secrets returns the values that must not reach a caller.
	Secrets() []string
}

// KeySource is a function that returns the current static key, or "" if the provider needs none.
type KeySource func() (string, error)

// Get implements [Source].
func (read KeySource) Get(context.Context) (Credential, error) {
	key, err := read()
	if err != nil {
		return nil, &failure{"the provider key cannot be read", err}
	}
	return Key(key), nil
}

// Key is a static key. The empty key adds nothing to a request.
type Key string

// Authorize implements [Credential].
func (k Key) Authorize(req *http.Request, _ []byte, keyHeader string) error {
	switch {
	case k == "":
	case strings.EqualFold(keyHeader, "Authorization"):
		req.Header.Set(keyHeader, "Bearer "+string(k))
	default:
		req.Header.Set(keyHeader, string(k))
	}
	return nil
}

// Secrets implements [Credential].
func (k Key) Secrets() []string { return []string{string(k)} }

// Invalidate does nothing, because the key is read again for every call.
func (Key) Invalidate() {}

// bearer is an OAuth access token.
type bearer struct{ token, quotaProject string }

func (b bearer) Authorize(req *http.Request, _ []byte, _ string) error {
	req.Header.Set("Authorization", "Bearer "+b.token)
	if b.quotaProject != "" {
		req.Header.Set("X-Goog-User-Project", b.quotaProject)
	}
	return nil
}

func (b bearer) Secrets() []string { return []string{b.token} }
