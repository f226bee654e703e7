package sim

import (
	"context"
	"crypto/sha256"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/creto-systems/creto/access/authn"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/ledgertest"
	mkind "github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/registry"
)

const (
	liveTokens   = 4  // a token lives long enough for a flush to fall before its revocation
	probedTokens = 10 // the newest ones, live or revoked
)

// token is a bearer token whose creation was acknowledged.
type token struct {
	text      string
	agent     bool          // otherwise a read token
	revoking  atomic.Bool   // a revocation was sent
	revokedAt atomic.Uint64 // Raft index of the revocation, once it is acknowledged
}

// issuedTokens are the tokens of a run, oldest first.
type issuedTokens struct {
	mu   sync.Mutex
	list []*token // guarded by mu; append only
}

func (i *issuedTokens) add(t *token) {
	i.mu.Lock()
	defer i.mu.Unlock()
	i.list = append(i.list, t)
}

func (i *issuedTokens) newest(n int) []*token {
	i.mu.Lock()
	defer i.mu.Unlock()
	return i.list[max(0, len(i.list)-n):]
}

// rotateTokens creates tokens and revokes old ones until ctx ends.
func (c *client) rotateTokens(ctx context.Context) {
	for sleep(ctx, time.Duration(c.random.Int64N(int64(4*time.Second)))) == nil {
		if c.w.paused() {
			continue
		}
		if list := c.w.tokens.newest(liveTokens + 1); len(list) > liveTokens && !list[0].revoking.Load() {
			c.revokeToken(list[0])
		} else {
			c.createToken(c.random.IntN(2) == 0)
		}
	}
}

// createToken returns nil unless the creation was acknowledged.
func (c *client) createToken(agent bool) *token {
	t := &token{text: fmt.Sprintf("token %d.%d", c.number, c.seq), agent: agent}
	var index uint64
	if agent {
		var err error
		if t.text, err = registry.NewToken(ledgertest.Random(t.text), c.w.base.tenant); err != nil {
			c.w.add(err)
			return nil
		}
		index = c.administer(registry.KindTokenCreate, &registry.TokenCreateBody{
			Token: t.id(), Agent: c.agent.ID, Link: c.agent.link, Actions: []string{mkind.Usage},
			Expires: ledgertest.Start.AddDate(0, 6, 0).UnixNano(),
		})
	} else {
		index = c.administer(ledger.KindReadTokenAdd, &ledger.ReadTokenBody{Token: t.id()})
	}
	if index == 0 {
		return nil
	}
	c.w.tokens.add(t)
	return t
}

func (c *client) revokeToken(t *token) {
	t.revoking.Store(true)
	if t.agent {
		t.revokedAt.Store(c.administer(registry.KindTokenRevoke, &registry.TokenRevokeBody{Token: t.id()}))
	} else {
		t.revokedAt.Store(c.administer(ledger.KindReadTokenRemove, &ledger.ReadTokenBody{Token: t.id()}))
	}
}

func (t *token) id() nhi.Digest { return sha256.Sum256([]byte(t.text)) }

// administer submits an event as the tenant's authority. It returns the Raft index, or 0 unless the
// event is known to be accepted.
func (c *client) administer(kind string, body interface{ Encode() ([]byte, error) }) uint64 {
	owner := c.w.base.owner
	r, ok := c.submit(owner, c.event(owner, nhi.LinkID{}, nhi.ID{}, kind, body))
	if !ok || !r.Outcome.Accepted() {
		return 0
	}
	c.w.record.mu.Lock()
	defer c.w.record.mu.Unlock()
	return c.w.record.leaves[r.LeafHash]
}

// newTokens builds the token checker that a server uses, with any planted bug.
func (p *process) newTokens() *authn.Tokens {
	recovered, barrier := p.raft.Recovered, p.barrier
	if p.m.w.opt.Break.SkipRecovery {
		recovered = func() bool { return true }
	}
	if p.m.w.opt.Break.IgnoreBarrierErrors {
		barrier = func(ctx context.Context) error {
			if err := p.barrier(ctx); !recovered() {
				return err
			}
			return nil
		}
	}
	return authn.NewTokens(p.log, authn.NewGate(recovered, barrier), p.now, ledger.RolesOf)
}

// probeTokens presents the newest tokens to the node, from the moment it starts.
func (p *process) probeTokens(ctx context.Context) error {
	tokens := p.newTokens()
	for {
		var probes sync.WaitGroup
		for _, t := range p.m.w.tokens.newest(probedTokens) {
			probes.Go(func() { p.probeToken(ctx, tokens, t) })
		}
		probes.Wait()
		if err := sleep(ctx, time.Second); err != nil {
			return err
		}
	}
}

// probeToken checks that a node never accepts a token whose revocation it has ever applied (I13),
// and never rejects a valid one (I14). It may always answer that it is unavailable.
func (p *process) probeToken(ctx context.Context, tokens *authn.Tokens, t *token) {
	w := p.m.w
	applied := max(p.m.highest.Load(), p.log.AppliedIndex())
	var valid bool
	var err error
	if t.agent {
		var record *registry.Token
		record, err = tokens.AuthenticateAgent(ctx, t.text)
		valid = record != nil
	} else {
		valid, err = tokens.Authenticate(ctx, w.base.tenant, t.text)
	}
	if err != nil || p.killed.Load() {
		return
	}
	// A log that silently lost its end no longer bounds what the node had applied.
	if at := t.revokedAt.Load(); at != 0 && at <= applied && !p.m.rot.Load() {
		w.record.saw("I13", 1)
		if valid {
			w.found("I13", p.m.name, "accepted a token revoked by command %d, after applying %d", at, applied)
		}
	}
	if !t.revoking.Load() {
		w.record.saw("I14", 1)
		if !valid {
			w.found("I14", p.m.name, "rejected a valid token at command %d", p.log.AppliedIndex())
		}
	}
}
