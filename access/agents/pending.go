package agents

import (
	"bytes"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/creto-systems/creto/access/change/request"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/registry"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// A second admin can confirm a delegation and token days after the command has ended. Until then they
// are pending: a store of their own has them, so that the agent keeps the credentials that work.

const (
	pendingDir = ".pending"
	// maxPending is longer than any request waits for its two admins.
	maxPending = request.MaxLifetime + 24*time.Hour
)

// pending returns the store of the credentials with a delegation.
func (s Store) pending(link nhi.LinkID) Store {
	return Store{filepath.Join(s.Dir, pendingDir, link.String()[:16])}
}

func (s Store) allPending() (stores []Store) {
	dirs, _ := os.ReadDir(filepath.Join(s.Dir, pendingDir)) // most stores have none
	for _, dir := range dirs {
		stores = append(stores, Store{filepath.Join(s.Dir, pendingDir, dir.Name())})
	}
	return stores
}

func (s Store) saveCredentials(p *Profile, token string) error {
	if !p.NoToken {
		if err := s.saveToken(p.Name, token); err != nil {
			return err
		}
	}
	return s.save(p)
}

// savePending stores credentials that do not work yet, and returns what to tell the sender. A new agent
// has none to keep, so it gets them at once.
func (s Store) savePending(p *Profile, token string, isNew bool) (note string, _ error) {
	pending := s.pending(p.Link)
	if err := os.MkdirAll(pending.Dir, 0o700); err != nil {
		return "", err
	}
	if err := pending.saveCredentials(p, token); err != nil {
		return "", err
	}
	const works = "It works only after the second admin has confirmed."
	const install = "If this command ends before that, repeat it afterward to finish the renewal."
	switch {
	case isNew:
		return fmt.Sprintf("The API key of %s is stored in %s. %s", p.Name, s.TokenFile(p.Name), works), s.saveCredentials(p, token)
	case p.NoToken:
		return fmt.Sprintf("%s gets a new delegation. %s %s", p.Name, works, install), nil
	}
	return fmt.Sprintf("The new API key of %s is stored in %s. %s %s", p.Name, pending.TokenFile(p.Name), works, install), nil
}

// removePending deletes a pending store if it is that of an agent.
func (s Store) removePending(name string) error {
	if _, err := s.read(name); err != nil {
		return nil // another agent's, or there is none
	}
	return os.RemoveAll(s.Dir)
}

// dropPending undoes savePending for credentials that will never work.
func (s Store) dropPending(p *Profile) error {
	if err := s.takeBack(p); err != nil {
		return err
	}
	return s.pending(p.Link).removePending(p.Name)
}

// takeBack makes a new agent unfinished again if it has got the credentials of a profile.
func (s Store) takeBack(p *Profile) error {
	stored, err := s.read(p.Name)
	if err != nil || stored.Link != p.Link {
		return nil // it has not got them
	}
	stored.Link = nhi.LinkID{}
	if err := s.save(stored); err != nil {
		return err
	}
	if err := os.Remove(s.TokenFile(p.Name)); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}

// installPending gives an agent the pending credentials that have since been confirmed, and returns
// their profile, or nil. The caller holds the agent's lock.
func (m *Manager) installPending(ctx context.Context, name string) (installed *Profile, _ error) {
	for _, pending := range m.Store.allPending() {
		p, err := pending.read(name)
		if err != nil {
			continue // another agent's
		}
		token, _ := pending.Token(name) // without it, the credentials count as unconfirmed
		confirmed, live, err := m.pendingState(ctx, p, token)
		if err != nil {
			return nil, err
		}
		stored, _ := m.Store.read(name) // a remote agent can have no profile
		switch {
		case !confirmed:
			err = m.Store.takeBack(p)
		case live && (stored == nil || stored.Link != p.Link):
			installed, err = p, m.Store.saveCredentials(p, token)
		}
		if err == nil && (confirmed || pending.isAbandoned()) {
			err = pending.removePending(name)
		}
		if err != nil {
			return nil, err
		}
	}
	return installed, nil
}

// pendingState reports whether the ledger has a profile's delegation and token, and whether they work.
func (m *Manager) pendingState(ctx context.Context, p *Profile, token string) (confirmed, live bool, _ error) {
	_, invalid, err := m.link(ctx, p.Link)
	switch {
	case status.Code(err) == codes.NotFound:
		return false, false, nil
	case err != nil || p.NoToken || invalid != "":
		return true, invalid == "", err
	}
	// A parent registers a sub-agent's delegation without any admin.
	held, err := m.credentials(ctx, p.ID, false)
	digest := sha256.Sum256([]byte(token))
	i := slices.IndexFunc(held.GetTokens(), func(t *cretov1.Token) bool { return bytes.Equal(t.GetId(), digest[:]) })
	return i >= 0, i >= 0 && held.GetTokens()[i].GetStatus() == "live", err
}

func (s Store) isAbandoned() bool {
	info, err := os.Stat(s.Dir)
	return err == nil && time.Since(info.ModTime()) > maxPending
}

// isRecent reports whether a delegation lasts as long as a new one would, apart from the wait for it.
func (m *Manager) isRecent(ctx context.Context, link *registry.Link, ttl time.Duration) (bool, error) {
	now, err := m.now(ctx)
	left := time.UnixMilli(link.Expires).Sub(time.Unix(0, now))
	return left >= ttl-maxPending, err
}
