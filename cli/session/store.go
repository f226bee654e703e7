package session

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"net/http"
	"os"
	"path/filepath"
	"sync"
	"time"

	"github.com/gofrs/flock"
)

const recordVersion = 1

// ErrNoLogin means that nobody has signed in.
var ErrNoLogin = &Refusal{"you are not signed in", "run `creto login URL`"}

// A Store keeps one login in a directory that all of the user's processes share.
type Store struct {
	Dir string
	// Keyring protects the refresh credential. If it is nil, only the file's mode does.
	Keyring Keyring
	// NewClient returns the client for the login's server.
	NewClient func() (*http.Client, error)

	ciphers sync.Map // by key name
}

// A Record is a stored login.
type Record struct {
	Version int    `json:"version"`
	Server  Server `json:"server"`
	Grant   Grant  `json:"grant"`
	// Key names the keyring entry that encrypts Credential. If it is empty, Credential is plain.
	Key        string `json:"key,omitempty"`
	Credential []byte `json:"credential,omitempty"`
}

// Path returns the file that has the login.
func (s *Store) Path() string { return filepath.Join(s.Dir, "login.json") }

// ForRole returns the store of `creto login --role`. It is separate, so that running agents keep
// their own token.
func (s *Store) ForRole() *Store {
	return &Store{Dir: filepath.Join(s.Dir, "role"), NewClient: s.NewClient}
}

// Active returns the store of the role's login while it lasts or if there is no other, and else s.
func (s *Store) Active() *Store {
	role := s.ForRole()
	r, err := role.Load()
	if err != nil {
		return s
	}
	if _, err := s.Load(); errors.Is(err, ErrNoLogin) || r.Grant.usable(wallClock()) {
		return role
	}
	return s
}

// Load returns the login, or [ErrNoLogin]. It uses neither the network nor the keyring.
func (s *Store) Load() (*Record, error) {
	text, err := os.ReadFile(s.Path())
	if errors.Is(err, fs.ErrNotExist) {
		return nil, ErrNoLogin
	}
	if err != nil {
		return nil, fmt.Errorf("read your login: %w", err)
	}
	r := new(Record)
	if json.Unmarshal(text, r) != nil || r.Version != recordVersion || r.Grant.Token == "" {
		return nil, &Refusal{s.Path() + " is damaged or from a newer version of creto", ErrNoLogin.Fix}
	}
	return r, nil
}

func (s *Store) lock(ctx context.Context) (unlock func(), err error) {
	if err := os.MkdirAll(s.Dir, 0o700); err != nil {
		return nil, err
	}
	lock := flock.New(filepath.Join(s.Dir, "lock"))
	if _, err := lock.TryLockContext(ctx, 20*time.Millisecond); err != nil {
		return nil, fmt.Errorf("wait for another creto process to release %s: %w", lock.Path(), err)
	}
	return func() { _ = lock.Close() }, nil
}

// Save replaces the login. If the keyring fails and is not required, Save uses only the file and
// returns the keyring's error as a warning.
func (s *Store) Save(ctx context.Context, l *Login, requireKeyring bool) (warning, err error) {
	r := &Record{Version: recordVersion, Server: l.Server, Grant: *l.Grant}
	if s.Keyring != nil && l.Credential != "" {
		if r.Key, warning = s.createKey(ctx); warning != nil && requireKeyring {
			return nil, warning
		}
	}
	unlock, err := s.lock(ctx)
	if err != nil {
		return nil, err
	}
	defer unlock()
	old, _ := s.Load() // a damaged login is replaced too
	if err := errors.Join(s.write(ctx, r, l.Credential), r.Grant.WriteFiles(s.Dir)); err != nil {
		return nil, err
	}
	if old != nil && warning == nil {
		s.deleteKey(ctx, old.Key)
	}
	return warning, nil
}

func (s *Store) write(ctx context.Context, r *Record, credential string) error {
	r.Credential = []byte(credential)
	if r.Key != "" {
		aead, err := s.cipher(ctx, r.Key)
		if err != nil {
			return err
		}
		// An edited file cannot send the credential to another server.
		r.Credential = aead.Seal(nil, nil, r.Credential, r.boundTo())
	}
	text, err := json.MarshalIndent(r, "", "  ")
	if err != nil {
		return err
	}
	return writeFile(s.Path(), text)
}

func (r *Record) boundTo() []byte { return []byte(r.Server.Token + " " + r.Server.Revocation) }

func (s *Store) credential(ctx context.Context, r *Record) (string, error) {
	if r.Key == "" {
		return string(r.Credential), nil
	}
	aead, err := s.cipher(ctx, r.Key)
	if err != nil {
		return "", err
	}
	plain, err := aead.Open(nil, nil, r.Credential, r.boundTo())
	if err != nil {
		return "", &Refusal{s.Path() + " does not match its key in the keyring", signInAgain}
	}
	return string(plain), nil
}

// Source returns the tokens of a login. It follows a new login of the same person at the same
// server, and refuses any other, whose token must not reach the first one's cluster or gateway. It
// never gives a role token to a program that started with an agent's.
func (s *Store) Source(first *Record) *Source {
	load := func() (*Record, error) {
		r, err := s.Load()
		if err != nil {
			return nil, err
		}
		sameServer := r.Server.URL == first.Server.URL && r.Server.Tenant == first.Server.Tenant
		if !sameServer || r.Grant.Details.Person != first.Grant.Details.Person || r.Grant.HasRoles() != first.Grant.HasRoles() {
			return nil, &Refusal{"another login has replaced the one that this program started with", "restart the program"}
		}
		return r, nil
	}
	return &Source{
		now: wallClock,
		ended: func(ctx context.Context, token string) bool {
			client, err := s.NewClient()
			return err == nil && first.Server.needsRefresh(ctx, client, token)
		},
		load: func() (*Grant, error) {
			r, err := load()
			if err != nil {
				return nil, err
			}
			return &r.Grant, nil
		},
		refresh: func(ctx context.Context, old *Grant) (*Grant, error) {
			unlock, err := s.lock(ctx)
			if err != nil {
				return nil, err
			}
			defer unlock()
			r, err := load()
			if err != nil {
				return nil, err
			}
			if r.Grant.Token != old.Token && r.Grant.usable(wallClock()) {
				return &r.Grant, nil
			}
			return s.refresh(ctx, r)
		},
	}
}

// refresh runs under the lock, because a provider can end a login whose credential is used twice.
func (s *Store) refresh(ctx context.Context, r *Record) (*Grant, error) {
	if len(r.Credential) == 0 {
		if r.Grant.usable(wallClock()) {
			return &r.Grant, nil
		}
		if r.Grant.HasRoles() {
			return nil, &Refusal{"your login has expired", "run `creto login --role " + r.Grant.Roles[0] + "`"}
		}
		return nil, &Refusal{"your login has expired, and your identity provider does not allow refreshing it", signInAgain}
	}
	credential, err := s.credential(ctx, r)
	if err != nil {
		return nil, err
	}
	client, err := s.NewClient()
	if err != nil {
		return nil, err
	}
	// An abandoned request would lose a rotated credential. The client has its own timeout.
	ctx = context.WithoutCancel(ctx)
	g, next, err := r.Server.refresh(ctx, client, credential)
	if err == nil {
		r.Grant = *g
	}
	if err == nil || next != credential {
		err = errors.Join(err, s.write(ctx, r, next), r.Grant.WriteFiles(s.Dir))
	}
	if err != nil {
		return nil, fmt.Errorf("refresh your login: %w", err)
	}
	return g, nil
}

// Logout revokes the login and deletes it. It deletes it even if the revocation fails, and then
// returns that error as notRevoked.
func (s *Store) Logout(ctx context.Context) (notRevoked, err error) {
	if _, err := s.Load(); errors.Is(err, ErrNoLogin) {
		return nil, err
	}
	unlock, err := s.lock(ctx)
	if err != nil {
		return nil, err
	}
	defer unlock()
	r, notRevoked := s.Load()
	if r != nil {
		notRevoked = s.revoke(ctx, r)
		defer s.deleteKey(ctx, r.Key)
	}
	for _, path := range []string{s.Path(), CAFile(s.Dir), TrustFile(s.Dir)} {
		if err := os.Remove(path); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return notRevoked, err
		}
	}
	return notRevoked, nil
}

func (s *Store) revoke(ctx context.Context, r *Record) error {
	client, err := s.NewClient()
	if err != nil {
		return err
	}
	credential, err := s.credential(ctx, r)
	if credential != "" {
		err = r.Server.revoke(ctx, client, credential, "refresh_token")
	}
	if tokenErr := r.Server.revoke(ctx, client, r.Grant.Token, "access_token"); err == nil {
		err = tokenErr
	}
	return err
}

// CAFile returns where [Grant.WriteFiles] puts the cluster's CA certificate.
func CAFile(dir string) string { return filepath.Join(dir, "ca.pem") }

// TrustFile returns where [Grant.WriteFiles] puts the cluster's trust file.
func TrustFile(dir string) string { return filepath.Join(dir, "trust.txt") }

// TokenFile returns where [Grant.WriteToken] puts the token.
func TokenFile(dir string) string { return filepath.Join(dir, "token") }

// WriteFiles stores the cluster's CA certificate and trust file in a directory.
func (g *Grant) WriteFiles(dir string) error {
	return errors.Join(writeFile(CAFile(dir), []byte(g.Details.CA)), writeFile(TrustFile(dir), []byte(g.Details.Trust)))
}

// WriteToken stores the token in a directory.
func (g *Grant) WriteToken(dir string) error { return writeFile(TokenFile(dir), []byte(g.Token+"\n")) }

// writeFile atomically replaces a file with one that only its owner can read, unless it has that content.
func writeFile(path string, data []byte) error {
	if old, err := os.ReadFile(path); err == nil && bytes.Equal(old, data) {
		return nil
	}
	f, err := os.CreateTemp(filepath.Dir(path), ".new-*")
	if err != nil {
		return err
	}
	defer os.Remove(f.Name())
	_, err = f.Write(data)
	if err := errors.Join(err, f.Sync(), f.Close()); err != nil {
		return err
	}
	// Windows refuses to replace a file while another process reads it.
	for attempt := 0; ; attempt++ {
		if err = os.Rename(f.Name(), path); !errors.Is(err, fs.ErrPermission) || attempt == 20 {
			return err
		}
		time.Sleep(25 * time.Millisecond)
	}
}
