package connection

import (
	"context"
	"errors"
	"fmt"
	"net/url"
	"time"

	"github.com/creto-systems/creto/access/consent"
	"github.com/creto-systems/creto/access/kind"
	"github.com/creto-systems/creto/access/seal"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/keyring"
	"github.com/creto-systems/creto/nhi"
)

const (
	grantLabel    = "creto/connection/grant/v1"
	rotationLabel = "creto/connection/rotation/v1"

	// retryDelay spaces the refreshes that follow a failure or a server's rejection of a token.
	retryDelay = 5 * time.Second
	// refusalDelay spaces the refreshes of a token that is probably dead.
	refusalDelay = time.Minute
)

// ErrInactive means that the person is suspended or revoked, or was refused by their identity provider.
var ErrInactive = errors.New("the user is not active in Creto, so their connections cannot be used")

// state is what a node knows of a connection.
type state struct {
	row   consent.Connection // zero without a connection
	grant *grant             // with the newest tokens; nil if it cannot be decrypted

	unsaved bool // the refresh token is newer than the ledger's
	// refused is set after invalid_grant. It is not recorded in the ledger, because the cause can be
	// another node's rotation that is about to be committed.
	refused bool

	retryAt time.Time
	failure error // returned in place of a refresh until retryAt
}

// Token implements Tokens. Usually it only reads this node's state.
func (s *Service) Token(ctx context.Context, tenant, person nhi.ID, server Server, rejected string) (string, error) {
	e, err := s.lock(ctx, Account{tenant, person, server})
	if err != nil {
		return "", err
	}
	defer e.unlock()
	if err := s.load(ctx, e, false); err != nil {
		return "", err
	}
	if !s.fresh(e, rejected) {
		if err = s.renew(ctx, e, rejected); errors.Is(err, ErrInactive) {
			return "", err
		}
	}
	// Until it expires, the old token outlasts an outage of the authorization server or the cluster.
	if g := e.grant; g != nil && !e.refused && g.Tokens.Access != rejected && !s.passed(g.Tokens.Expires) {
		return g.Tokens.Access, nil
	}
	if err == nil {
		err = s.notConnected(e.account)
	}
	return "", err
}

func (s *Service) fresh(e *entry, rejected string) bool {
	return e.grant != nil && !e.refused && e.grant.Tokens.Access != rejected && !s.passed(e.grant.Tokens.RefreshAt)
}

// renew gets a new access token if the connection allows that. The linearizable read finds another
// node's consent or rotation, and prevents a rotation that the cluster could not store.
func (s *Service) renew(ctx context.Context, e *entry, rejected string) error {
	if err := s.load(ctx, e, true); err != nil {
		return err
	}
	server, g := e.account.Server, e.grant
	if g == nil || e.refused || g.Tokens.Refresh == "" || s.fresh(e, rejected) {
		return nil
	}
	if s.now().Before(e.retryAt) {
		return e.failure
	}
	// The caller can leave, but the response may have the only valid refresh token.
	ctx = context.WithoutCancel(ctx)
	t, err := s.requestTokens(ctx, server, g, url.Values{"grant_type": {"refresh_token"}, "refresh_token": {g.Tokens.Refresh}})
	if err != nil {
		return s.refreshFailed(ctx, e, err)
	}
	if g.Tokens.Access == rejected {
		e.retryAt = s.now().Add(retryDelay)
		e.failure = fmt.Errorf("%s refuses the user's new token; ask an operator to check its audience and scopes", server.Name)
	}
	e.unsaved = e.unsaved || t.Refresh != g.Tokens.Refresh
	if g.Tokens = t; e.unsaved {
		s.save(ctx, e)
	}
	return nil
}

// refreshFailed decides what an agent is told until the next attempt.
func (s *Service) refreshFailed(ctx context.Context, e *entry, err error) error {
	a := e.account
	answer, answered := errors.AsType[*endpointError](err)
	final := answered && !answer.temporary()
	if final && answer.code == "invalid_grant" {
		e.refused = true
		return s.load(ctx, e, true)
	}
	s.cfg.Logger.Warn("cannot refresh a token for an MCP server", "server", a.Server.Name, "person", a.Person.String(), "err", err)
	e.retryAt, e.failure = s.now().Add(retryDelay), fmt.Errorf("cannot refresh the user's token for %s: %w", a.Server.Name, err)
	switch {
	case !final:
		e.failure = fmt.Errorf("%w; try again later", e.failure)
	case refusesClient(answer.code) && a.Server.ID != "": // a new consent would fail too
	default:
		// Atlassian, GitHub and others report a dead refresh token with codes that can also mean a
		// fault of their own, so the token is tried again.
		e.retryAt, e.failure = s.now().Add(refusalDelay), s.notConnected(a)
	}
	return e.failure
}

func (s *Service) notConnected(a Account) error {
	return &NotConnectedError{Server: a.Server.Name, URL: s.cfg.PageURL(a.Tenant)}
}

// save records rotated tokens. After a failure, Run tries again.
func (s *Service) save(ctx context.Context, e *entry) {
	a, key := e.account, newKey(e.grant.Key[:], rotationLabel)
	conflict, err := s.cfg.Record(ctx, a.Tenant, &kind.RotateTokensBody{
		Human: a.Person, Server: a.Server.Name, Connection: e.row.Index, Rotation: e.row.Rotation + 1, Sealed: key.Seal(a.binding(), e.grant.Tokens),
	})
	switch {
	case conflict: // the next load finds what changed
		e.unsaved = false
	case err != nil:
		s.cfg.Logger.Warn("a rotated refresh token is not stored yet", "server", a.Server.Name, "person", a.Person.String(), "err", err)
	default:
		e.unsaved, e.row.Rotation = false, e.row.Rotation+1
	}
}

// load updates an entry from the ledger. It decrypts only if the connection has changed.
func (s *Service) load(ctx context.Context, e *entry, current bool) error {
	var (
		a       = e.account
		allowed bool
		row     *consent.Connection
		sealed  *keyring.SealedAddendum
		readErr error
	)
	err := s.cfg.View(ctx, a.Tenant, current, func(v ledger.View) {
		allowed, row = consent.Allowed(v, a.Person), consent.Get(v, a.Person, a.Server.Name)
		// A follower can be behind its own last write.
		if row != nil && (row.Index != e.row.Index || row.Rotation > e.row.Rotation) {
			sealed, readErr = ledger.SealedAddendumOf(v, row.Index, row.Grant)
		}
	})
	switch {
	case err != nil:
		return fmt.Errorf("read the connection to %s: %w", a.Server.Name, err)
	case !allowed:
		return ErrInactive
	case row == nil || errors.Is(readErr, ledger.ErrErased):
		e.state = state{}
		return nil
	case sealed == nil:
		return readErr
	}
	addendum, err := s.cfg.OpenAddendum(a.Tenant, *sealed)
	if err != nil {
		s.cfg.Logger.Error("cannot decrypt a connection", "server", a.Server.Name, "person", a.Person.String(), "err", err)
		return fmt.Errorf("the node cannot decrypt the connection to %s; its log has the details", a.Server.Name)
	}
	e.state = state{row: *row, grant: s.open(a, string(addendum.Data), row.Sealed)}
	return nil
}

// open returns a grant with its newest tokens, or nil if the secret or the binding has changed.
func (s *Service) open(a Account, sealed, rotated string) *grant {
	g := new(grant)
	err := newKey(s.cfg.Secret(), grantLabel).Open(a.binding(), sealed, g)
	if err == nil && rotated != "" {
		g.Tokens = tokens{}
		err = newKey(g.Key[:], rotationLabel).Open(a.binding(), rotated, &g.Tokens)
	}
	if err != nil {
		return nil
	}
	return g
}

func newKey(secret []byte, label string) *seal.Key {
	key, _ := seal.NewKey(secret, label) // fails only for a secret of less than 32 bytes
	return key
}
