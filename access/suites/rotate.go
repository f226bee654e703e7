package suites

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"github.com/google/renameio/v2/maybe"
	"google.golang.org/grpc"

	"github.com/creto-systems/creto/internal/boundedfile"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/keyfile"
	"github.com/creto-systems/creto/nhi/registry"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	creto "github.com/creto-systems/creto/sdk/go"
)

// Rotation replaces the key in a key file.
//
// The new key is written to Path.next before the ledger learns of it, and is renamed to Path
// afterward, so repeating an interrupted rotation finishes it. The old key is kept beside it,
// because restoring an older backup needs the admin keys of that time.
type Rotation struct {
	Path       string
	Key        keyfile.Key // the content of Path
	Passphrase string      // of Path, and so of the new key; empty if it has none

	// Suite is the suite to move to. A key that already has it is left alone. Zero means to rotate
	// in any case, to the weakest suite that is allowed.
	Suite   nhi.Suite
	Overlap time.Duration // how long the old key stays valid

	// InDir runs the steps that write to the key's directory, for example as its owner.
	InDir func(dir string, write func() error) error
}

// Rotated is the result of a rotation.
type Rotated struct {
	Key     *nhi.PublicKey // in the file now
	OldFile string         // empty if the key was left alone
}

// Run rotates the key. The signer is the key's owner or its tenant's authority.
func (r *Rotation) Run(ctx context.Context, conn grpc.ClientConnInterface, signer *creto.Agent) (Rotated, error) {
	old, err := r.Key.Private()
	if err != nil {
		return Rotated{}, err
	}
	got, err := cretov1.NewIdentityServiceClient(conn).GetIdentity(ctx, &cretov1.GetIdentityRequest{Tenant: r.Key.Tenant[:], Id: r.Key.ID[:]})
	if err != nil {
		return Rotated{}, fmt.Errorf("look up the identity of %s: %w", r.Path, err)
	}
	var current nhi.KeyID
	copy(current[:], got.GetIdentity().GetKeyId())
	next, err := r.pending()
	switch {
	case err != nil:
		return Rotated{}, err
	case next != nil && next.Public().ID() == current:
		return r.install(old, next)
	case old.Public().ID() != current:
		return Rotated{}, &RefusedError{fmt.Sprintf("%s is not the current key of %s %s", r.Path, r.Key.Role, r.Key.ID), "pass the file of key " + current.String()}
	case r.Suite == r.Key.Suite:
		return Rotated{Key: old.Public()}, nil
	}
	policy, err := ReadPolicy(ctx, conn, r.Key.Tenant)
	if err != nil {
		return Rotated{}, err
	}
	suite, err := policy.ForRotation(r.Key.Suite, r.Suite)
	if err != nil {
		return Rotated{}, err
	}
	if next == nil {
		if next, err = r.generate(suite); err != nil {
			return Rotated{}, err
		}
	} else if s := next.Public().Suite(); s < suite || s > suite && r.Suite != 0 {
		return Rotated{}, &RefusedError{fmt.Sprintf("%s holds an unregistered key of suite %s from an earlier attempt", r.nextPath(), s), "delete it and try again"}
	}
	typ, _ := registry.ParseType(got.GetIdentity().GetType()) // the ledger refuses a proof for a wrong type
	rotation, err := registry.NewRotation(next, signer.LedgerID(), r.Key.Tenant, r.Key.ID, typ, got.GetRead().GetTimeNs()+int64(r.Overlap))
	if err != nil {
		return Rotated{}, err
	}
	body, err := rotation.Encode()
	if err == nil {
		_, err = signer.Do(ctx, registry.KindRotate, body)
	}
	if err != nil {
		// The pending key stays even after a refusal: an earlier attempt may still register it.
		return Rotated{}, fmt.Errorf("rotate %s: %w", r.Path, err)
	}
	return r.install(old, next)
}

func (r *Rotation) nextPath() string { return r.Path + ".next" }

// pending returns the key that an earlier attempt left, or nil.
func (r *Rotation) pending() (*nhi.PrivateKey, error) {
	k, _, err := keyfile.Read(r.nextPath(), func() (string, error) { return r.Passphrase, nil })
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return nil, nil
	case err != nil:
		return nil, err
	case k.ID != r.Key.ID || k.Tenant != r.Key.Tenant:
		return nil, &RefusedError{r.nextPath() + " holds the key of another identity", "move it away"}
	}
	return k.Private()
}

func (r *Rotation) generate(suite nhi.Suite) (*nhi.PrivateKey, error) {
	key, err := suite.GenerateKey(rand.Reader)
	if err != nil {
		return nil, err
	}
	file := r.Key
	file.Suite, file.Seed = suite, key.Seed()
	return key, r.InDir(filepath.Dir(r.Path), func() error {
		if r.Passphrase == "" {
			return keyfile.WritePlain(r.nextPath(), file)
		}
		return keyfile.Write(r.nextPath(), r.Passphrase, file)
	})
}

const maxKeyFile = 1 << 20 // bytes

// install keeps a copy of the old key and puts the registered one in its place.
func (r *Rotation) install(old, next *nhi.PrivateKey) (Rotated, error) {
	done := Rotated{Key: next.Public(), OldFile: fmt.Sprintf("%s.%.8s.old", r.Path, old.Public().ID().String())}
	text, err := boundedfile.Read(r.Path, maxKeyFile)
	if err == nil {
		err = r.InDir(filepath.Dir(r.Path), func() error {
			if err := maybe.WriteFile(done.OldFile, text, 0o600); err != nil {
				return err
			}
			return os.Rename(r.nextPath(), r.Path)
		})
	}
	if err != nil {
		return Rotated{}, fmt.Errorf("the new key in %s is registered, but replacing %s failed: %w", r.nextPath(), r.Path, err)
	}
	return done, nil
}
