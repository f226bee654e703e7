package agents

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/registry"
)

// After a restore, a profile can name an identity or a delegation that the ledger does not have.

// lostDir has the files of agents that the ledger does not have, in a directory for each ID.
const lostDir = ".lost"

// setAside moves an agent's files to a directory of their own, and returns it.
func (s Store) setAside(p *Profile) (dir string, _ error) {
	dir = filepath.Join(s.Dir, lostDir, p.ID.String())
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return "", err
	}
	for _, path := range s.files(p.Name) {
		if err := os.Rename(path, filepath.Join(dir, filepath.Base(path))); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return "", err
		}
	}
	return dir, nil
}

// replaceLost returns the profile of a new agent in place of one that the ledger does not have. The
// old key is not registered again, because the restore can also have lost its revocation.
func (m *Manager) replaceLost(ctx context.Context, lost *Profile, spec Spec, parentAccount nhi.ID) (*Profile, error) {
	p, err := m.newProfile(ctx, spec, parentAccount) // first, so that a refused name moves nothing
	if err != nil {
		return nil, err
	}
	dir, err := m.Store.setAside(lost)
	if err != nil {
		return nil, fmt.Errorf("move the old files of agent %q: %w", lost.Name, err)
	}
	m.notef("the ledger does not have the stored agent %s, so it is created with a new ID and key; its old files are in %s", lost.Name, dir)
	return p, nil
}

// storedLink is link for a profile's delegation. One that the ledger does not have is invalid, and nil.
func (m *Manager) storedLink(ctx context.Context, p *Profile) (link *registry.Link, invalid string, err error) {
	if link, invalid, err = m.link(ctx, p.Link); status.Code(err) == codes.NotFound {
		return nil, "the ledger does not have it", nil
	}
	return link, invalid, err
}

// newestLink returns the ID of the newest delegation to an agent, valid or not. It is zero if there is none.
func (m *Manager) newestLink(ctx context.Context, agent nhi.ID) (id nhi.LinkID, _ error) {
	held, err := m.credentials(ctx, agent, false)
	if status.Code(err) == codes.NotFound {
		return id, nil
	}
	copy(id[:], held.GetNewestLinkId())
	return id, err
}

// resetUndelegated marks a profile as unfinished if the ledger has no delegation to its agent.
func (m *Manager) resetUndelegated(ctx context.Context, p *Profile) error {
	if p.Link.IsZero() {
		return nil
	}
	if link, _, err := m.storedLink(ctx, p); link != nil || err != nil {
		return err
	}
	newest, err := m.newestLink(ctx, p.ID)
	if err == nil && newest.IsZero() {
		p.Link = nhi.LinkID{}
	}
	return err
}

// linkToRenew returns a profile's delegation. If the ledger does not have it, linkToRenew changes the
// profile to the agent's newest delegation in the ledger.
func (m *Manager) linkToRenew(ctx context.Context, p *Profile) (*registry.Link, error) {
	link, _, err := m.storedLink(ctx, p)
	if link != nil || err != nil {
		return link, err
	}
	newest, err := m.newestLink(ctx, p.ID)
	if err != nil {
		return nil, err
	}
	if newest.IsZero() {
		return nil, fmt.Errorf("the ledger has no delegation of agent %[1]q; if a restore has lost the agent, create it again with `creto agent create %[1]s`", p.Name)
	}
	m.notef("the ledger does not have the stored delegation of %s, so the renewal starts from the earlier delegation %s", p.Name, newest)
	p.Link = newest
	link, _, err = m.link(ctx, newest)
	return link, err
}

// termsAfterRestore keeps a renewal from copying terms that a lost renewal has narrowed. A renewal that
// narrows revokes the earlier delegation, and a restore repeats only that revocation.
func (m *Manager) termsAfterRestore(ctx context.Context, p *Profile, r Renewal) (Renewal, error) {
	chain, err := m.chain(ctx, p.Link[:])
	if err != nil || !chain.GetLinks()[len(chain.GetLinks())-1].GetRevokedByRestore() {
		return r, err
	}
	if len(r.Scopes) == 0 {
		return r, fmt.Errorf("the delegation of agent %[1]q was revoked before a restore, so the agent may have had narrower terms; "+
			"renew it with `creto agent renew %[1]s --scope SCOPE`, and repeat any --supervised or --data-class", p.Name)
	}
	if r.Supervised == nil && p.Supervised {
		r.Supervised = new(true)
	}
	return r, nil
}

func (m *Manager) notef(format string, args ...any) {
	if m.Notef != nil {
		m.Notef(format, args...)
	}
}
