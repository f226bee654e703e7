// Package scim serves SCIM 2.0 (RFC 7644), with which a tenant's identity provider manages people
// and groups. Package provision has the replicated state.
package scim

import (
	"context"
	"crypto/rand"
	"crypto/sha256"
	"crypto/subtle"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"strings"
	"time"

	protocol "github.com/elimity-com/scim"
	scimerrors "github.com/elimity-com/scim/errors"
	"golang.org/x/time/rate"

	"github.com/creto-systems/creto/access/accessapi"
	"github.com/creto-systems/creto/access/kind"
	"github.com/creto-systems/creto/internal/ctxtime"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/nhi"
)

const (
	// Prefix is the path of the endpoints on the API listener.
	Prefix = "/scim/v2/"

	// MaxBody is the size in bytes of the largest request, which can list about 30,000 members.
	MaxBody = 4 << 20

	// maxDuration lets a busy cluster answer a request that changes thousands of members.
	maxDuration = 10 * time.Minute

	// retryFor outlasts the election of a leader.
	retryFor      = 15 * time.Second
	retryInterval = 200 * time.Millisecond

	minToken    = 32
	maxAttempts = 16 // of a change that conflicts with concurrent ones
)

// State is a tenant's state that includes every acknowledged write.
type State struct {
	ledger.View
	// Addendum returns an addendum of an event, or nil if it is erased.
	Addendum func(index uint64, digest nhi.Digest) []byte
	// Contact returns the name and e-mail address of a human. Both are empty for any other identity.
	Contact func(nhi.ID) (name, email string)
	// FirstEmail returns the e-mail claim of the sign-in that created a human, or "".
	FirstEmail func(nhi.ID) string
	// Renamed lists the identities that got a name or an e-mail address from an index on, except
	// through SCIM.
	Renamed func(from uint64) ([]nhi.ID, error)
}

// Provider is a tenant's identity provider.
type Provider struct {
	Issuer string
	Token  func() (string, error) // nil while SCIM is off
	// ExternalIDIsSubject says that the provider sends the sub claim as a user's external ID.
	ExternalIDIsSubject bool
}

// Config names the server's dependencies.
type Config struct {
	Origin    string // of the API listener
	Providers map[nhi.ID]Provider
	// Read calls fn with a tenant's state, and returns fn's error unchanged.
	Read   func(ctx context.Context, tenant nhi.ID, fn func(State) error) error
	Access *accessapi.Service
	Logger *slog.Logger
}

// Server serves the endpoints of all tenants.
type Server struct {
	cfg     Config
	tenants map[nhi.ID]*tenant
}

type tenant struct {
	*Config
	Provider
	id       nhi.ID
	handler  http.Handler
	people   peopleIndex
	badToken rate.Sometimes // anybody can cause this warning
}

// New returns the server.
func New(cfg Config) (*Server, error) {
	s := &Server{cfg: cfg, tenants: make(map[nhi.ID]*tenant)}
	for id, provider := range cfg.Providers {
		t := &tenant{Config: &s.cfg, Provider: provider, id: id, badToken: rate.Sometimes{Interval: time.Minute}}
		server, err := protocol.NewServer(describe(t), protocol.WithBaseURL(cfg.Origin+Prefix))
		if err != nil {
			return nil, err
		}
		t.handler, s.tenants[id] = http.StripPrefix("/scim", server), t
	}
	return s, nil
}

func (s *Server) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	t, err := s.authenticate(r)
	if err != nil {
		w.Header().Set("WWW-Authenticate", "Bearer")
	} else if r, err = normalize(w, r); err == nil {
		_ = http.NewResponseController(w).SetWriteDeadline(time.Now().Add(maxDuration)) // otherwise the listener's applies
		t.handler.ServeHTTP(w, r)
		return
	}
	failure, _ := errors.AsType[scimerrors.ScimError](err)
	w.Header().Set("Content-Type", "application/scim+json")
	w.WriteHeader(failure.Status)
	_ = json.NewEncoder(w).Encode(failure) // the client is gone
}

// authenticate returns the one tenant that has the request's token.
func (s *Server) authenticate(r *http.Request) (*tenant, error) {
	scheme, token, _ := strings.Cut(r.Header.Get("Authorization"), " ")
	got := sha256.Sum256([]byte(token))
	var matches []*tenant
	for _, t := range s.tenants {
		if t.Token == nil {
			continue
		}
		text, err := t.Token()
		if err == nil && len(text) < minToken {
			err = fmt.Errorf("the token has %d characters; it needs at least %d", len(text), minToken)
		}
		if want := sha256.Sum256([]byte(text)); err != nil {
			t.badToken.Do(func() { t.Logger.Warn("cannot use scim_token_file", "tenant", t.id.String(), "error", err) })
		} else if subtle.ConstantTimeCompare(got[:], want[:]) == 1 && strings.EqualFold(scheme, "Bearer") {
			matches = append(matches, t)
		}
	}
	switch len(matches) {
	case 0:
		return nil, fail(http.StatusUnauthorized, "", "missing or invalid token; send the one in scim_token_file, which needs at least %d characters", minToken)
	case 1:
		return matches[0], nil
	}
	return nil, fail(http.StatusUnauthorized, "", "several tenants have this token; give each its own scim_token_file")
}

func fail(status int, typ scimerrors.ScimType, format string, args ...any) error {
	return scimerrors.ScimError{Status: status, ScimType: typ, Detail: fmt.Sprintf(format, args...)}
}

func invalid(format string, args ...any) error {
	return fail(http.StatusBadRequest, scimerrors.ScimTypeInvalidValue, format, args...)
}

func taken(format string, args ...any) error {
	return fail(http.StatusConflict, scimerrors.ScimTypeUniqueness, format, args...)
}

var errUnavailable = fail(http.StatusInternalServerError, "", "the cluster could not complete the request; send it again")

// retry repeats a step while the cluster fails, because providers can wait many minutes before they
// repeat a deactivation.
func (t *tenant) retry(ctx context.Context, step func() error) error {
	for deadline := time.Now().Add(retryFor); ; {
		err := step()
		_, answered := errors.AsType[scimerrors.ScimError](err)
		if _, refused := errors.AsType[*accessapi.Refusal](err); err == nil || answered || refused {
			return err
		}
		if time.Now().After(deadline) || ctxtime.Sleep(ctx, retryInterval) != nil {
			t.Logger.Warn("SCIM request failed", "tenant", t.id.String(), "error", err)
			return errUnavailable
		}
	}
}

func (t *tenant) read(ctx context.Context, fn func(State) error) error {
	return t.retry(ctx, func() error { return t.Read(ctx, t.id, fn) })
}

// event is what a plan wants to commit. Its body is nil if nothing has to change.
type event struct {
	body    kind.Body
	addenda []nhi.Addendum
}

// newAddendum returns a salted addendum with a value as JSON.
func newAddendum(value any) (a nhi.Addendum) {
	a.Data, _ = json.Marshal(value) // strings and booleans always have an encoding
	rand.Read(a.Salt[:])            // never fails
	return a
}

// commit records the event that plan derives from the current state, and plans again after a conflict.
func (t *tenant) commit(ctx context.Context, plan func(State) (event, error)) error {
	return t.retry(ctx, func() error { return t.commitOnce(ctx, plan) })
}

func (t *tenant) commitOnce(ctx context.Context, plan func(State) (event, error)) error {
	for attempt := 1; ; attempt++ {
		var e event
		err := t.Read(ctx, t.id, func(s State) (err error) {
			e, err = plan(s)
			return err
		})
		if err != nil || e.body == nil {
			return err
		}
		if conflict, err := t.Access.Record(ctx, t.id, e.body, e.addenda...); !conflict || attempt == maxAttempts {
			return err
		}
	}
}
