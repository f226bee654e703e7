package secrets

import (
	"bytes"
	"context"
	"fmt"
	"net/url"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/creto-systems/creto/internal/secretfile"
	"github.com/creto-systems/creto/sandbox/egress/gitwire"
)

// MaxValue is the size limit of a value in bytes.
const MaxValue = 64 << 10

// A changed or deleted value takes effect after cacheTime. A failing source is asked again after
// retryTime, so that a sandbox that repeats a request cannot flood it.
const (
	cacheTime = 10 * time.Second
	retryTime = time.Second
)

// A source reads the current value of a secret.
type source func(context.Context) ([]byte, error)

// A Secret is a named value with rules for its use.
type Secret struct {
	Name     string
	Env      string
	Delivery Delivery
	TTL      time.Duration // from the sandbox's start; 0 means until it ends
	Git      bool          // only for the git requests of runs
	Username string        // for git requests
	Bearer   bool          // git requests have a bearer token instead of a password
	API      string        // the type of the git host, if the node may use its API

	scope Item
	read  source // a closure, so that reflection and fmt cannot reach the cached value
}

// Issued returns a secret that the proxy injects into requests to one host. It calls issue for its
// first value, and again when a value that is older than maxAge is needed.
func Issued(name, host string, maxAge time.Duration, issue func(context.Context) ([]byte, error)) *Secret {
	return &Secret{Name: name, Delivery: Proxy, scope: Item{Hosts: []string{host}}, read: cached(issue, maxAge)}
}

// Value returns a copy of the value, which is never empty. A failed read never returns an older value.
func (s *Secret) Value(ctx context.Context) ([]byte, error) {
	value, err := s.read(ctx)
	switch {
	case err != nil:
		return nil, fmt.Errorf("secret %q: %w", s.Name, err)
	case len(value) == 0 || len(value) > MaxValue:
		return nil, fmt.Errorf("secret %q must have 1 to %d bytes", s.Name, MaxValue)
	case s.Delivery == Proxy && bytes.ContainsFunc(value, isControl):
		return nil, fmt.Errorf("secret %q has a line break or another control character, which an HTTP header cannot carry; remove it or use delivery memory", s.Name)
	}
	return bytes.Clone(value), nil
}

func isControl(r rune) bool { return r < ' ' || r == 0x7f }

// MatchesHost reports whether the proxy may inject the secret into some request to that host and
// port. The host must be in lower case, without a trailing dot.
func (s *Secret) MatchesHost(host string, port uint16) bool {
	return (len(s.scope.Ports) == 0 || slices.Contains(s.scope.Ports, port)) &&
		slices.ContainsFunc(s.scope.Hosts, func(pattern string) bool {
			suffix, wildcard := strings.CutPrefix(pattern, "*")
			return host == pattern || wildcard && len(host) > len(suffix) && strings.HasSuffix(host, suffix)
		})
}

// Matches reports whether the proxy may inject the secret into a request. The path is the one that
// the server will receive, without the query.
func (s *Secret) Matches(host string, port uint16, method, path string) bool {
	if !s.MatchesHost(host, port) || len(s.scope.Methods) > 0 && !slices.Contains(s.scope.Methods, method) {
		return false
	}
	return len(s.scope.Paths) == 0 || !mayTraverse(path) && slices.ContainsFunc(s.scope.Paths, func(prefix string) bool {
		if s.Git {
			path, prefix := strings.ToLower(path), strings.TrimSuffix(gitwire.Normalize(prefix), "/")
			return strings.HasPrefix(path, prefix+"/") || strings.HasPrefix(path, prefix+".git/")
		}
		return path == prefix || strings.HasPrefix(path, strings.TrimSuffix(prefix, "/")+"/")
	})
}

// mayTraverse reports whether a server could resolve a path to a place outside its prefix. Servers
// differ: some decode twice, treat a backslash as a slash, or drop what follows a semicolon.
func mayTraverse(path string) bool {
	for range 3 {
		if strings.Contains(path, "/..") || strings.Contains(path, `\`) || strings.ContainsFunc(path, isControl) {
			return true
		}
		decoded, err := url.PathUnescape(path)
		if err != nil || decoded == path {
			return err != nil
		}
		path = decoded
	}
	return true
}

// cached returns a source that remembers the result of read and runs one read at a time.
func cached(read source, maxAge time.Duration) source {
	var (
		lock    = make(chan struct{}, 1)
		value   []byte
		failure error
		expires time.Time
	)
	return func(ctx context.Context) ([]byte, error) {
		select {
		case lock <- struct{}{}:
			defer func() { <-lock }()
		case <-ctx.Done():
			return nil, ctx.Err()
		}
		if now := time.Now(); !now.Before(expires) {
			switch value, failure = read(ctx); {
			case failure == nil:
				expires = now.Add(maxAge)
			case ctx.Err() == nil: // one caller's cancellation is not the others' failure
				expires = time.Now().Add(retryTime)
			}
		}
		return value, failure
	}
}

// fileSource reads a file as it is, except for one trailing newline.
func fileSource(name string) source {
	return func(context.Context) ([]byte, error) {
		// Opening a pipe would block.
		if info, err := os.Stat(name); err == nil && !info.Mode().IsRegular() {
			return nil, fmt.Errorf("%s is not a regular file", name)
		}
		value, err := secretfile.ReadPrefix(name, MaxValue+len("\r\n")+1, secretfile.Anyone)
		if line, ok := bytes.CutSuffix(value, []byte("\n")); ok {
			value = bytes.TrimSuffix(line, []byte("\r"))
		}
		// Windows editors add a byte order mark.
		if len(value) <= MaxValue {
			value = bytes.TrimPrefix(value, []byte("\ufeff"))
		}
		return value, err
	}
}
