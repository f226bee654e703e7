package workloadapi

import (
	"context"
	"crypto/rsa"
	"encoding/json"
	"errors"
	"sync/atomic"
	"time"

	"github.com/go-jose/go-jose/v4"
)

const (
	// refreshAfter is how long a withdrawn key stays trusted while its issuer is reachable.
	refreshAfter = 5 * time.Minute
	// maxKeyAge is how long keys stay trusted while their issuer is unreachable.
	maxKeyAge = time.Hour
	// retryAfter is the pause after a failed refresh of keys that are still trusted.
	retryAfter = 30 * time.Second
	// minFetchInterval bounds the requests that JWTs with unknown key IDs cause.
	minFetchInterval = 2 * time.Second
	fetchTimeout     = 5 * time.Second
	minRSABits       = 2048
)

// keyCache holds one issuer's public keys.
type keyCache struct {
	fetch func(context.Context) ([]byte, error) // returns a JWK Set
	turn  chan struct{}                         // held by the request that fetches
	state atomic.Pointer[keyState]
}

type keyState struct {
	keys               []jose.JSONWebKey
	fetched, attempted time.Time // when the last successful fetch and the last fetch started
	err                error     // of the last fetch
}

func newKeyCache(fetch func(context.Context) ([]byte, error)) *keyCache {
	c := &keyCache{fetch: fetch, turn: make(chan struct{}, 1)}
	c.state.Store(new(keyState))
	return c
}

// find returns the trusted keys with an ID, or all of them for a JWT without a key ID.
func (s *keyState) find(id string) (keys []jose.JSONWebKey) {
	if time.Since(s.fetched) >= maxKeyAge {
		return nil
	}
	for _, key := range s.keys {
		if id == "" || key.KeyID == id {
			keys = append(keys, key)
		}
	}
	return keys
}

// get returns the keys with an ID. It returns none only if a fetch that started during the call has
// none, so a rotated key is never refused. An error means that the issuer is unreachable.
func (c *keyCache) get(ctx context.Context, id string) ([]jose.JSONWebKey, error) {
	asked, s := time.Now(), c.state.Load()
	if keys := s.find(id); len(keys) > 0 && (asked.Sub(s.fetched) < refreshAfter || s.err != nil && (asked.Sub(s.attempted) < retryAfter || len(c.turn) > 0)) {
		return keys, nil
	}
	select {
	case c.turn <- struct{}{}:
		defer func() { <-c.turn }()
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	// A fetch that ended while this call waited answers it if it failed or has the key.
	before := s
	if s = c.state.Load(); s == before || s.attempted.Before(asked) && s.err == nil && len(s.find(id)) == 0 {
		select {
		case <-time.After(minFetchInterval - min(time.Since(s.attempted), minFetchInterval)):
		case <-ctx.Done():
			return nil, ctx.Err()
		}
		s = c.refresh(ctx, *s)
	}
	if keys := s.find(id); len(keys) > 0 {
		return keys, nil
	}
	return nil, s.err
}

func (c *keyCache) refresh(ctx context.Context, s keyState) *keyState {
	// Other requests share the result, so this caller must not be able to cancel the fetch.
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), fetchTimeout)
	defer cancel()
	s.attempted = time.Now()
	var keys []jose.JSONWebKey
	document, err := c.fetch(ctx)
	if err == nil {
		keys, err = parseKeys(document)
	}
	if s.err = err; err == nil {
		s.keys, s.fetched = keys, s.attempted
	}
	c.state.Store(&s)
	return &s
}

// parseKeys returns the public signing keys of a JWK Set. It skips all other keys, as RFC 7517 asks.
func parseKeys(document []byte) ([]jose.JSONWebKey, error) {
	var set struct {
		Keys []json.RawMessage `json:"keys"`
	}
	if json.Unmarshal(document, &set) != nil || set.Keys == nil {
		return nil, errors.New(`the keys are not a JWK Set, which is a JSON object with a "keys" array`)
	}
	var keys []jose.JSONWebKey
	for _, raw := range set.Keys {
		var key jose.JSONWebKey
		if key.UnmarshalJSON(raw) != nil || !key.Valid() || !key.IsPublic() || key.Use != "" && key.Use != "sig" {
			continue
		}
		if public, ok := key.Key.(*rsa.PublicKey); !ok || public.N.BitLen() >= minRSABits {
			keys = append(keys, key)
		}
	}
	return keys, nil
}
