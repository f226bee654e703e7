package gateway

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"time"
	"unicode/utf8"

	"github.com/creto-systems/creto/access/authn"
	"github.com/creto-systems/creto/access/authn/tokentext"
	"github.com/creto-systems/creto/gateway/accounting"
	"github.com/creto-systems/creto/gateway/spares"
	"github.com/creto-systems/creto/gateway/wire"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/meter/subaccount"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/registry"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

const (
	maxCachedTokens = 1 << 16

	// A cached token is checked again in the background after tokenRecheck. After tokenMaxAge a
	// request waits for that check, but only for recheckPatience: the ledger may be electing a leader.
	tokenRecheck    = 2 * time.Second
	tokenMaxAge     = 5 * time.Second
	recheckPatience = 250 * time.Millisecond

	// Every refused reservation is a leaf. These limit how fast one token can add them.
	refusalInterval = 50 * time.Millisecond
	refusalBurst    = 200

	// denialMemory is how long routing tries a target last after policy has denied it.
	denialMemory = 10 * time.Second
)

// spender has the state that the tokens of one agent, account and delegation share.
type spender struct {
	// A reservation follows the earlier settlements, because they free part of the budget and record
	// the token counts that bound the next turn.
	settlements accounting.Pending
	budget      budgetEstimate
	spareLimit  spares.Limit
}

// callerKey identifies a caller. Each customer of a token has its own budgets and spares.
type callerKey struct {
	token    nhi.Digest
	customer string
}

func (c *caller) key() callerKey { return callerKey{c.Token, c.customer} }

// caller is the holder of a token. The ledger checks the token again for every reservation, so a
// cached caller has no authority of its own.
type caller struct {
	accounting.Caller
	customer string // the ID by which the application named Account, if that is not the token's
	class    kind.DataClass
	login    bool // the token is short-lived, like that of creto login
	*spender
	supervised atomic.Bool   // set once the cluster records actions
	ownLogin   atomic.Bool   // of its team
	run        atomic.Uint64 // that the token was issued for, or 0
	spares     spares.Holder

	mu       sync.Mutex
	refusals time.Time            // when the whole refusal burst is available again
	denied   map[denial]time.Time // until when
	checked  time.Time            // when the token was last found valid
	checking chan struct{}        // closed when the running check ends; nil without one
}

type denial struct {
	target
	class kind.DataClass
}

// noteRefusal counts a refused reservation.
func (c *caller) noteRefusal() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.refusals = time.Now().Add(max(time.Until(c.refusals), 0) + refusalInterval)
}

// pause returns how long the caller must wait because of its refusals.
func (c *caller) pause() time.Duration {
	c.mu.Lock()
	defer c.mu.Unlock()
	return max(time.Until(c.refusals), refusalBurst*refusalInterval) - refusalBurst*refusalInterval
}

func (c *caller) noteDenial(d denial) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.denied == nil || len(c.denied) >= 64 {
		c.denied = map[denial]time.Time{}
	}
	c.denied[d] = time.Now().Add(denialMemory)
}

func (c *caller) recentlyDenied(d denial) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return time.Now().Before(c.denied[d])
}

// recheck starts check if the token is due and no check is running, and waits if it is overdue.
func (c *caller) recheck(ctx context.Context, check func()) {
	c.mu.Lock()
	age := time.Since(c.checked)
	if age > tokenRecheck && c.checking == nil {
		c.checking = make(chan struct{})
		go func() {
			check()
			c.mu.Lock()
			defer c.mu.Unlock()
			close(c.checking)
			c.checking = nil
		}()
	}
	done := c.checking
	c.mu.Unlock()
	if age > tokenMaxAge {
		select {
		case <-done:
		case <-time.After(recheckPatience):
		case <-ctx.Done():
		}
	}
}

func (c *caller) noteValid() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.checked = time.Now()
}

// callers caches the tokens that were valid when last seen, and briefly those that are revoked.
type callers struct {
	mu      sync.Mutex
	byKey   map[callerKey]*caller
	revoked map[nhi.Digest]revocation
	// spenders is keyed without the token, because a refresh replaces it in the middle of a conversation.
	spenders map[accounting.Caller]*spender
}

type revocation struct {
	why   string
	until time.Time
}

// revocation returns why a token is refused, or "" if the ledger must be asked.
func (s *callers) revocation(token nhi.Digest) string {
	s.mu.Lock()
	defer s.mu.Unlock()
	if r := s.revoked[token]; time.Now().Before(r.until) {
		return r.why
	}
	return ""
}

func (s *callers) noteRevoked(token nhi.Digest, why string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.revoked == nil || len(s.revoked) >= maxCachedTokens {
		s.revoked = map[nhi.Digest]revocation{}
	}
	s.revoked[token] = revocation{why, time.Now().Add(tokenMaxAge)}
}

func (s *callers) get(key callerKey) *caller {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.byKey[key]
}

// add returns the cached caller with the same key if there is one, and otherwise caches c.
func (s *callers) add(c *caller) *caller {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.byKey == nil || len(s.byKey) >= maxCachedTokens {
		s.byKey = map[callerKey]*caller{}
	}
	if s.spenders == nil || len(s.spenders) >= maxCachedTokens {
		s.spenders = map[accounting.Caller]*spender{}
	}
	key := accounting.Caller{Agent: c.Agent, Account: c.Account, Link: c.Link}
	c.spender = cmp.Or(s.spenders[key], new(spender))
	s.spenders[key] = c.spender
	c.spares.Caller, c.spares.Limit = c.Caller, &c.spareLimit
	if old := s.byKey[c.key()]; old == nil || old.Account != c.Account { // an admin can give a customer another account
		s.byKey[c.key()] = c
	}
	return s.byKey[c.key()]
}

func (s *callers) forget(key callerKey) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.byKey, key)
}

// apiKey returns the first Creto token in the headers that clients use for a key, or "".
func apiKey(h http.Header) string {
	scheme, bearer, _ := strings.Cut(h.Get("Authorization"), " ")
	if !strings.EqualFold(scheme, "Bearer") {
		bearer = ""
	}
	for _, key := range []string{h.Get("X-Api-Key"), strings.TrimSpace(bearer), h.Get("X-Goog-Api-Key"), h.Get("Api-Key")} {
		if strings.HasPrefix(key, registry.TokenPrefix) {
			return key
		}
	}
	return ""
}

// isSubscriptionLogin reports whether a request comes from a Claude or ChatGPT seat.
func isSubscriptionLogin(h http.Header) bool {
	return strings.Contains(h.Get("Anthropic-Beta"), "oauth-") || h.Get("Chatgpt-Account-Id") != ""
}

// authenticate returns the caller of a request. If fresh is set, it asks the ledger in any case.
func (g *Gateway) authenticate(r *http.Request, fresh bool) (*caller, *wire.Error) {
	tenant, id, ok := registry.ParseToken(apiKey(r.Header))
	if !ok && strings.HasPrefix(r.Header.Get("Authorization"), "AWS4-") {
		return nil, permanent(http.StatusUnauthorized, "invalid_api_key",
			"The request is signed with AWS credentials, which the gateway does not accept. Set AWS_BEARER_TOKEN_BEDROCK to an agent's Creto token.")
	}
	if !ok && strings.Contains(r.Header.Get("Authorization")+r.Header.Get("X-Api-Key"), tokentext.AccessPrefix) {
		return nil, invalidKey("an MCP client's token, which works only at its MCP server. Use an agent's Creto token")
	}
	if !ok && isSubscriptionLogin(r.Header) {
		return nil, invalidKey("a subscription login, which the gateway does not accept or forward. " +
			"To use the subscription, remove the gateway's URL from the client and start it with `creto run --own-login`")
	}
	if !ok {
		return nil, invalidKey(unknownKey)
	}
	if tenant != g.tenant { // the token's own text has that ID, and nothing is looked up
		return nil, invalidKey("not for this gateway, which does not serve the tenant " + tenant.String() + " that the key names. " +
			"Use that tenant's own gateway, or your own provider login with `creto run --own-login`")
	}
	customers := r.Header.Values(customerHeader)
	if len(customers) > 1 || len(customers) == 1 && (customers[0] == "" || len(customers[0]) > subaccount.MaxID || !utf8.ValidString(customers[0])) {
		return nil, invalidCustomer(fmt.Sprintf("send it once, with an ID of 1 to %d ASCII characters", subaccount.MaxID))
	}
	key := callerKey{id, r.Header.Get(customerHeader)}
	if c := g.callers.get(key); c != nil && !fresh {
		if !c.spares.HasReady() || c.customer != "" { // checkSpares removes those of a token that has ended
			c.recheck(r.Context(), func() { _, _ = g.lookUpCaller(g.upstream, key) }) // it updates the cache
		}
		if g.callers.get(key) != nil {
			return c, nil
		}
	}
	if why := g.callers.revocation(id); why != "" {
		return nil, invalidKey(why)
	}
	return g.lookUpCaller(r.Context(), key)
}

func (g *Gateway) lookUpCaller(ctx context.Context, key callerKey) (*caller, *wire.Error) {
	ctx, cancel := context.WithTimeout(ctx, g.config.Wait)
	defer cancel()
	id := key.token
	var r *cretov1.GetTokenResponse
	err := retry(ctx, func() (err error) {
		r, err = cretov1.NewInferenceServiceClient(g.client).GetToken(ctx, &cretov1.GetTokenRequest{Tenant: g.tenant[:], Id: id[:], Customer: key.customer})
		return err
	})
	t := r.GetToken()
	switch {
	case err != nil:
		return nil, g.unavailable(err)
	case t == nil:
		g.callers.forget(key)
		return nil, invalidKey(unknownKey)
	case t.GetStatus() != authn.Live:
		why := strings.TrimSuffix(t.GetStatus()+": "+t.GetReason(), ": ")
		if t.GetStatus() == authn.Revoked { // unlike a suspension, it is not undone
			g.callers.noteRevoked(id, why)
		}
		g.callers.forget(key)
		return nil, invalidKey(why)
	case len(t.GetAccount()) == 0 || !(&registry.Token{Actions: t.GetActions()}).Covers(kind.CallReserve):
		return nil, permanent(http.StatusForbidden, "permission_denied",
			"The API key must be bound to an account and allow inference.*. Issue one with `creto agent create` or `creto agent renew`.")
	case key.customer != "" && len(r.GetCustomerAccount()) == 0:
		g.callers.forget(key)
		return nil, invalidCustomer(r.GetCustomerRefusal())
	}
	c := &caller{Caller: accounting.NewCaller(id[:], t.GetAgent(), t.GetAccount(), t.GetLinkId()), class: kind.TokenDataClass(t.GetActions())}
	c.customer = key.customer
	copy(c.Account[:], r.GetCustomerAccount())
	c.login = t.GetUntilNs()-r.GetRead().GetTimeNs() <= int64(registry.MaxShortTokenLife)
	c = g.callers.add(c)
	c.run.Store(r.GetRun())
	c.ownLogin.Store(r.GetOwnLogin())
	c.supervised.Store(r.GetSupervised())
	c.noteValid()
	return c, nil
}

const unknownKey = "missing or invalid. Use an agent's Creto token, not a provider's key"

func invalidKey(why string) *wire.Error {
	return permanent(http.StatusUnauthorized, "invalid_api_key", "The API key is %s.", why)
}

// customerHeader names the customer whose account a call is charged to.
const customerHeader = "Creto-Customer"

func invalidCustomer(why string) *wire.Error {
	return permanent(http.StatusBadRequest, "invalid_customer", "The %s header is refused: %s.", customerHeader, why)
}
