package authn

import (
	"crypto/sha256"
	"sync"
	"time"

	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/authz/roles"
	"github.com/creto-systems/creto/nhi/registry"
)

const (
	maxTokenCache = 4096
	tokenCacheAge = time.Second // a token expires by time, which an idle log does not show
)

// tokenCache remembers which roles read tokens gave in a log, for as long as nothing has been applied since: an answer from it is
// the one the state gives. Wrong tokens are not remembered.
type tokenCache struct {
	mu      sync.Mutex
	applied uint64                 // guarded by mu; index that good is about
	since   time.Time              // guarded by mu
	good    map[tokenKey]roles.Set // guarded by mu
	opened  map[nhi.Digest]nhi.ID  // guarded by mu; the tenant that last accepted a token, whatever has been applied since
}

type tokenKey struct {
	tenant nhi.ID
	token  nhi.Digest
}

func (c *tokenCache) get(k tokenKey, applied uint64, now time.Time) roles.Set {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.applied != applied || now.Sub(c.since) > tokenCacheAge {
		return 0
	}
	return c.good[k]
}

// add keeps what a good token gave when it was looked up at an applied index.
func (c *tokenCache) add(k tokenKey, held roles.Set, applied uint64, now time.Time) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.good == nil || c.applied != applied || now.Sub(c.since) > tokenCacheAge || len(c.good) >= maxTokenCache {
		c.good = make(map[tokenKey]roles.Set)
		c.applied, c.since = applied, now
	}
	c.good[k] = held
	if c.opened == nil || len(c.opened) >= maxTokenCache {
		c.opened = make(map[nhi.Digest]nhi.ID)
	}
	c.opened[k.token] = k.tenant
}

// tenantOf says for whom a token speaks, to set room aside, not to let anybody in; zero if no tenant has accepted it.
func (c *tokenCache) tenantOf(token []byte) nhi.ID {
	digest := nhi.Digest(sha256.Sum256(token))
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.opened[digest]
}

// agentCache remembers the agent tokens that were read at one applied index.
type agentCache struct {
	mu      sync.Mutex
	applied uint64                      // guarded by mu
	tokens  map[tokenKey]registry.Token // guarded by mu
}

func (c *agentCache) get(k tokenKey, applied uint64) (registry.Token, bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	token, ok := c.tokens[k]
	return token, ok && c.applied == applied
}

func (c *agentCache) add(k tokenKey, token registry.Token, applied uint64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.tokens == nil || c.applied != applied || len(c.tokens) >= maxTokenCache {
		c.tokens, c.applied = make(map[tokenKey]registry.Token), applied
	}
	c.tokens[k] = token
}
