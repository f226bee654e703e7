package agents

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"

	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi"
)

// A remote agent is one whose key is not in the store. Its renewal starts from the ledger's state,
// and stores only a profile and a token.

// ErrRemote reports that a bulk renewal left out a remote agent.
var ErrRemote = errors.New("no local credentials")

// ErrRemoteHandover reports a change of owner for a remote agent.
var ErrRemoteHandover = errors.New("a change of owner rotates the agent's key, which is not in the key directory")

// HasKey reports whether the store has a key file for a valid name.
func (s Store) HasKey(name string) bool {
	_, err := os.Lstat(s.KeyFile(name))
	return !errors.Is(err, fs.ErrNotExist)
}

// RenewRemote is Renew for an agent whose key is not in the store. The new token has the actions and
// account of the agent's newest one.
func (m *Manager) RenewRemote(ctx context.Context, id nhi.ID, r Renewal) (*Renewed, error) {
	if err := r.check(); err != nil {
		return nil, err
	}
	info, err := m.Get(ctx, id)
	if err != nil {
		return nil, err
	}
	if err := m.checkRemote(info); err != nil {
		return nil, err
	}
	unlock, err := m.Store.lockAgent(info.Name)
	if err != nil {
		return nil, err
	}
	defer unlock()
	if err := m.checkRemote(info); err != nil { // the files may have changed before the lock
		return nil, err
	}
	installed, err := m.installPending(ctx, info.Name)
	if err != nil {
		return nil, err
	}
	p, err := m.remoteProfile(ctx, info, r.DataClass)
	if err != nil {
		return nil, err
	}
	return m.renew(ctx, p, r, installed)
}

// remoteProfile builds a profile from an agent's newest token. Without a new data class, the next
// token has the same actions.
func (m *Manager) remoteProfile(ctx context.Context, info Info, dataClass string) (*Profile, error) {
	id := info.ID
	token, err := m.NewestToken(ctx, id)
	if err != nil {
		return nil, err
	}
	p := &Profile{Name: info.Name, ID: id, Account: token.Account, Link: token.Link, remote: true}
	// An agent whose static tokens were dropped for token exchange gets no new one.
	if p.NoToken, err = m.ExchangesTokens(ctx, info); err != nil {
		return nil, err
	}
	if dataClass == "" {
		p.DataClass, p.actions = kind.TokenDataClass(token.Actions).String(), token.Actions
	}
	return p, nil
}

// CheckRenewable returns why the agent cannot be renewed without its own key or its parent's.
func (info Info) CheckRenewable() error {
	switch {
	case info.Revoked:
		return fmt.Errorf("agent %q is revoked", info.Name)
	case info.Personal:
		return errPersonal
	case info.StartedByToken:
		return fmt.Errorf("agent %q is a workload's sub-agent, which its parent renews whenever it starts it", info.Name)
	case len(info.Chain) > 1:
		return fmt.Errorf("agent %q is a sub-agent, so its parent's key must sign; renew it on the machine that has the files of both", info.Name)
	case len(info.Chain) == 0 || info.Account.IsZero() || CheckName(info.Name) != nil:
		return fmt.Errorf("agent %s lacks a name, delegation or account from `creto agent create`; "+
			"renew it where its files are, or with `creto delegation create` and `creto token create`", info.ID)
	}
	return nil
}

// checkRemote returns why an agent cannot be renewed without its files.
func (m *Manager) checkRemote(info Info) error {
	if err := info.CheckRenewable(); err != nil {
		return err
	}
	paths := []string{m.Store.KeyFile(info.Name)}
	if m.Store.Find(info.ID, info.Name) == nil {
		paths = append(paths, m.Store.TokenFile(info.Name), m.Store.profileFile(info.Name))
	}
	for _, path := range paths {
		if _, err := os.Lstat(path); err == nil {
			return fmt.Errorf("%s exists without a valid profile of agent %s; move it, or use another key directory", path, info.ID)
		}
	}
	return nil
}
