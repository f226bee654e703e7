package creto

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"time"

	"github.com/creto-systems/creto/internal/textfile"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/registry"
)

const (
	maxTokenFile = 16 << 10 // bytes
	// minExchangeInterval limits the exchanges that refused calls and failed refreshes cause.
	minExchangeInterval = 10 * time.Second
	// refreshTimeout limits how long a refresh delays a caller whose token is still valid.
	refreshTimeout = 5 * time.Second
)

// Credentials supply an API token that changes while a program runs. Pass them as
// [Options.Credentials], or call Token for the API key of a model client. They are safe for
// concurrent use.
type Credentials struct {
	// get returns the current token. refused is a token that a node has just refused, or empty.
	get func(ctx context.Context, refused string) (string, error)
	// tenant returns the tenant of an agent's token, without a request.
	tenant func() (nhi.ID, bool)
}

// Token returns a token that is valid now. Call it for each request.
func (c *Credentials) Token(ctx context.Context) (string, error) { return c.get(ctx, "") }

// TokenSource adapts the credentials to [Options.TokenSource]. The function returns "" if there is
// no valid token; [Options.Credentials] reports the cause instead.
func (c *Credentials) TokenSource(ctx context.Context) func() string {
	return func() string {
		token, _ := c.Token(ctx)
		return token
	}
}

// CredentialsFromEnv uses the first that is set of CRETO_TOKEN, CRETO_TOKEN_FILE and the variables
// of [ExchangeConfigFromEnv]. Pass os.Getenv.
func CredentialsFromEnv(getenv func(string) string) (*Credentials, error) {
	if token := strings.TrimSpace(getenv("CRETO_TOKEN")); token != "" {
		if !isTokenText(token) {
			return nil, fmt.Errorf("CRETO_TOKEN: %w", ErrTokenText)
		}
		return funcCredentials(func() string { return token }), nil
	}
	if file := getenv("CRETO_TOKEN_FILE"); file != "" {
		return FileCredentials(file), nil
	}
	config, err := ExchangeConfigFromEnv(getenv)
	if errors.Is(err, ErrNoWorkloadIdentity) {
		return nil, fmt.Errorf("neither CRETO_TOKEN nor CRETO_TOKEN_FILE is set, and %w", err)
	}
	if err != nil {
		return nil, err
	}
	return ExchangeCredentials(config), nil
}

func funcCredentials(token func() string) *Credentials {
	return localCredentials(func() (string, error) { return token(), nil })
}

func localCredentials(read func() (string, error)) *Credentials {
	return &Credentials{
		get: func(context.Context, string) (string, error) { return read() },
		tenant: func() (nhi.ID, bool) {
			token, _ := read()
			tenant, _, ok := registry.ParseToken(token)
			return tenant, ok
		},
	}
}

// FileCredentials reads the token from a file for each request, because `creto run` and secret
// managers replace it. While the file is missing or empty, the previous token stays in use.
func FileCredentials(path string) *Credentials {
	var mu sync.Mutex
	var last string
	return localCredentials(func() (string, error) {
		token, err := readTokenFile(path, maxTokenFile)
		mu.Lock()
		defer mu.Unlock()
		if err == nil {
			last = token
		} else if last == "" {
			return "", err
		}
		return last, nil
	})
}

// ExchangeCredentials exchanges the workload's JWT on first use, after two thirds of a token's
// lifetime, and when a node refuses the token. If a refresh fails, the token stays in use until it expires.
func ExchangeCredentials(c ExchangeConfig) *Credentials {
	r := &refresher{turn: make(chan struct{}, 1), exchange: func(ctx context.Context) (*ExchangedToken, error) { return ExchangeToken(ctx, c) }}
	return &Credentials{get: r.get, tenant: func() (nhi.ID, bool) { return c.Tenant, true }}
}

type refresher struct {
	exchange func(context.Context) (*ExchangedToken, error)
	turn     chan struct{} // held during an exchange

	mu    sync.Mutex
	state refreshState
}

// refreshState has wall-clock times, because the monotonic clock stops while a machine sleeps.
type refreshState struct {
	token                       string
	expires, refresh, attempted time.Time
}

// check reports whether the token can be used, and whether it is time for an exchange.
func (r *refresher) check(refused string) (token string, usable, due bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	s, now := &r.state, time.Now().Round(0)
	usable = now.Before(s.expires)
	return s.token, usable, !usable || !now.Before(s.refresh) || refused == s.token && now.Sub(s.attempted) >= minExchangeInterval
}

func (r *refresher) get(ctx context.Context, refused string) (string, error) {
	token, usable, due := r.check(refused)
	if !due || usable && refused != token && len(r.turn) > 0 {
		return token, nil
	}
	select {
	case r.turn <- struct{}{}:
		defer func() { <-r.turn }()
	case <-ctx.Done():
		return "", ctx.Err()
	}
	if token, usable, due = r.check(refused); !due {
		return token, nil
	}
	if usable {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, refreshTimeout)
		defer cancel()
	}
	fresh, err := r.exchange(ctx)

	r.mu.Lock()
	defer r.mu.Unlock()
	now := time.Now().Round(0)
	if err == nil {
		expires := fresh.Expires.Round(0)
		r.state = refreshState{token: fresh.Token, expires: expires, refresh: now.Add(expires.Sub(now) * 2 / 3), attempted: now}
		return fresh.Token, nil
	}
	r.state.attempted, r.state.refresh = now, now.Add(minExchangeInterval)
	if now.Before(r.state.expires) && refused != token {
		return token, nil
	}
	return "", err
}

func readTokenFile(path string, limit int64) (string, error) {
	text, err := textfile.Read(path, limit)
	if err != nil {
		return "", err
	}
	token := strings.TrimSpace(string(text))
	if !isTokenText(token) {
		return "", fmt.Errorf("%s: %w", path, ErrTokenText)
	}
	return token, nil
}

func isTokenText(s string) bool {
	return s != "" && !strings.ContainsFunc(s, func(r rune) bool { return r <= ' ' || r > '~' })
}
