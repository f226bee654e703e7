package guardrail

import (
	"crypto/rand"
	"crypto/sha256"
	"fmt"
	"io"
	"sync"
	"time"

	"github.com/creto-systems/creto/gateway/wire"
)

const (
	// A cache has at most twice generationSize digests, which take about 15 MB.
	generationSize = 1 << 17
	// passLifetime is how long a service's new rules can take to reach a text that it has passed.
	passLifetime = time.Hour
)

// A digest is salted, so nobody can search for two texts that share one.
type digest [16]byte

// cache remembers the entries that a service has passed. When it is full, it forgets the older half.
type cache struct {
	salt    string
	created time.Time

	mu           sync.Mutex
	newer, older map[digest]time.Duration // when each expires, since created
}

func newCache() *cache {
	return &cache{salt: rand.Text(), created: time.Now(), newer: map[digest]time.Duration{}}
}

// unchecked returns the entries of a prompt that have not passed, and their digests. A verdict can
// depend on the agent and the model, so it applies only to those.
func (c *cache) unchecked(p *Prompt) (entries []wire.Entry, digests []digest) {
	h, scope := sha256.New(), fmt.Appendf(nil, "%s %q %q ", c.salt, p.Agent, p.Model)
	for _, e := range p.Entries {
		h.Reset()
		h.Write(scope)
		h.Write(e.Digest[:])
		_, _ = io.WriteString(h, string(e.Field)) // a hash does not fail
		if d := digest(h.Sum(nil)); !c.has(d) {
			entries, digests = append(entries, e), append(digests, d)
		}
	}
	return entries, digests
}

func (c *cache) has(d digest) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return time.Since(c.created) < max(c.newer[d], c.older[d])
}

func (c *cache) add(digests []digest) {
	c.mu.Lock()
	defer c.mu.Unlock()
	expires := time.Since(c.created) + passLifetime
	for _, d := range digests {
		if len(c.newer) == generationSize {
			c.newer, c.older = map[digest]time.Duration{}, c.newer
		}
		c.newer[d] = expires
	}
}
