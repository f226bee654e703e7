// Package credentialapi serves CredentialService. The ledger stores tokens only by hash, so each
// node keeps an index of them by holder in memory, which it builds at a tenant's first request.
package credentialapi

import (
	"context"
	"math"
	"slices"
	"sync"
	"time"

	"github.com/creto-systems/creto/access/authn"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/logquery"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/canon"
	"github.com/creto-systems/creto/nhi/registry"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// maxEntries is the number of entries at which the other tenants' indexes are dropped.
const maxEntries = 4_000_000

// Config connects the service to a node.
type Config struct {
	// Read calls fn with the current state of a tenant, inside ledger.Guard.
	Read func(ctx context.Context, tenant nhi.ID, c cretov1.Consistency, fn func(*ledger.Snapshot, ledger.Tenant, *cretov1.ReadInfo) error) error
	Now  func() int64 // Unix nanoseconds
	// Message converts a token for the API.
	Message func(*registry.Token, authn.Validity) *cretov1.Token
}

// Service implements CredentialService. It is safe for concurrent use.
type Service struct {
	cretov1.UnsafeCredentialServiceServer
	cfg Config

	mu      sync.Mutex
	tenants map[nhi.ID]*tokenIndex
	entries int
}

// New returns the service.
func New(cfg Config) *Service { return &Service{cfg: cfg, tenants: make(map[nhi.ID]*tokenIndex)} }

// ListCredentials returns an identity's tokens, delegations and earlier keys.
func (s *Service) ListCredentials(ctx context.Context, req *cretov1.ListCredentialsRequest) (*cretov1.ListCredentialsResponse, error) {
	holder, resp := nhi.ID(req.GetHolder()), new(cretov1.ListCredentialsResponse)
	err := s.cfg.Read(ctx, nhi.ID(req.GetTenant()), cretov1.Consistency_CONSISTENCY_LINEARIZABLE, func(snap *ledger.Snapshot, t ledger.Tenant, info *cretov1.ReadInfo) error {
		v, err := snap.View(t)
		if err != nil {
			return err
		}
		ids, err := s.tokensOf(snap, v, holder)
		if err != nil {
			return err
		}
		rv, asOf, now := ledger.RegistryView(v), v.NextIndex(), max(info.GetTimeNs(), s.cfg.Now())
		resp.Read = info
		open := make(map[nhi.LinkID]bool)
		for _, id := range registry.LinksTo(rv, holder, 0, math.MaxInt) {
			link, err := registry.ResolveLink(rv, id, asOf)
			if err != nil {
				return err
			}
			if _, revoked := registry.LinkTombstone(rv, id, asOf); !revoked && now/int64(time.Millisecond) < link.Link.Expires {
				resp.LinkIds, open[id] = append(resp.LinkIds, id[:]), true
			}
			resp.NewestLinkId = id[:]
		}
		for _, token := range selectTokens(rv, ids, holder, req.GetWithSubagents(), open, asOf, now) {
			validity, err := authn.ValidityOf(rv, token, asOf, now)
			if err != nil {
				return err
			}
			resp.Tokens = append(resp.Tokens, s.cfg.Message(token, validity))
		}
		for _, id := range registry.KeysOf(rv, holder, math.MaxInt, asOf) {
			if key, err := registry.ResolveKey(rv, id, asOf); err == nil && key.RevokedAt == 0 && now < key.Until {
				resp.OverlappingKeyIds = append(resp.OverlappingKeyIds, id[:])
			}
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	return resp, nil
}

// selectTokens returns the tokens that have not ended or whose link is open, and the holder's newest.
func selectTokens(v registry.View, ids []nhi.Digest, holder nhi.ID, subagents bool, open map[nhi.LinkID]bool, asOf uint64, now int64) (tokens []*registry.Token) {
	var newest *registry.Token
	for _, id := range ids {
		token, err := registry.ResolveToken(v, id, asOf)
		if err != nil || token.Agent != holder && !subagents {
			continue // the index can be ahead of the view
		}
		if token.Live(now) == nil || open[token.Link] {
			tokens = append(tokens, token)
		}
		if token.Agent == holder && (newest == nil || token.Created > newest.Created) {
			newest = token
		}
	}
	if newest != nil && !slices.Contains(tokens, newest) {
		tokens = append(tokens, newest)
	}
	return tokens
}

// tokensOf returns the tokens of a holder and of its sub-agents.
func (s *Service) tokensOf(snap *ledger.Snapshot, v ledger.View, holder nhi.ID) ([]nhi.Digest, error) {
	s.mu.Lock()
	x := s.tenants[v.Tenant().ID]
	if x == nil {
		if s.entries > maxEntries {
			clear(s.tenants)
			s.entries = 0
		}
		x = &tokenIndex{byMember: make(map[nhi.ID][]nhi.Digest)}
		s.tenants[v.Tenant().ID] = x
	}
	s.mu.Unlock()

	x.mu.Lock()
	defer x.mu.Unlock()
	tokens, err := x.newTokens(snap, v)
	if err != nil {
		return nil, err
	}
	added := x.add(v, tokens)
	s.mu.Lock()
	s.entries += added
	s.mu.Unlock()
	return x.byMember[holder], nil // only ever appended to
}

// tokenIndex lists each token under its holder and under the other subjects of its chain.
type tokenIndex struct {
	mu       sync.Mutex
	byMember map[nhi.ID][]nhi.Digest
	next     uint64 // the first leaf that is not indexed
}

// newTokens returns the tokens of a snapshot that are not indexed yet.
func (x *tokenIndex) newTokens(snap *ledger.Snapshot, v ledger.View) (tokens []*registry.Token, err error) {
	if x.next == 0 {
		return registry.ListTokens(ledger.RegistryView(v), nhi.Digest{}, math.MaxInt, v.NextIndex()), nil
	}
	if x.next >= v.NextIndex() {
		return nil, nil
	}
	q := ledger.Query{Kind: registry.KindTokenCreate, FromIndex: x.next}
	for e, err := range logquery.Events(snap, v.Tenant().Slot, q) {
		if err != nil {
			return nil, err
		}
		var b registry.TokenCreateBody
		if ev, err := nhi.DecodeEvent(e.Payload); err != nil || canon.Unmarshal(ev.Body, &b) != nil {
			continue // refused
		}
		if token, err := registry.ResolveToken(ledger.RegistryView(v), b.Token, v.NextIndex()); err == nil && token.Created == e.Index {
			tokens = append(tokens, token)
		}
	}
	return tokens, nil
}

// add indexes the result of newTokens and returns the number of new entries.
func (x *tokenIndex) add(v ledger.View, tokens []*registry.Token) (added int) {
	for _, token := range tokens {
		members := map[nhi.ID]bool{token.Agent: true}
		chain, _ := registry.Walk(ledger.RegistryView(v), token.Link, v.NextIndex()) // a service's token can have none
		for _, link := range chain {
			members[link.Link.Subject] = true
		}
		for id := range members {
			x.byMember[id] = append(x.byMember[id], token.ID)
		}
		added += len(members)
	}
	x.next = max(x.next, v.NextIndex())
	return added
}
