package setup

import (
	"bufio"
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/creto-systems/creto/evidence"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/backup"
	"github.com/creto-systems/creto/ledger/keyring"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/nhi"
	remote "github.com/creto-systems/creto/ops/backups"
	"github.com/creto-systems/creto/ops/lineage"
	"github.com/creto-systems/creto/server/offline"
	"github.com/creto-systems/creto/setup/hosts"
	"github.com/creto-systems/creto/setup/recovery"
)

// Newest stands for the newest backup at the file's backups URL, unless a file has this name.
const Newest = "newest"

// verifiedBackup is a backup of the recovery file's ledger, on this machine.
type verifiedBackup struct {
	name           string // for messages
	state, keyring string // paths
	doubt          string // set if the recovery file's own keys did not verify it
	// trust is the later of the recovery file's and the backup's own. Either can lack a node that
	// signed the archive's last objects.
	trust *verify.Trust
	// otherTrusts are the recovery file's. After a restore, they have keys that an older backup does not lead to.
	otherTrusts []*verify.Trust
	// retiredKEKs are the retired key-encryption keys that the keyring needs.
	retiredKEKs [][]byte

	download *remote.Download // nil for a file
	replayed remote.Replayed
}

// openBackup finds or downloads a backup and its keyring, and verifies both. It applies the log to a download.
func (s restorer) openBackup(ctx context.Context, source string, until time.Time, scratch string) (*verifiedBackup, error) {
	saved, err := verify.ParseTrust([]byte(s.recovery.Trust))
	if err != nil {
		return nil, err
	}
	b, err := s.locateBackup(ctx, source, remote.FetchConfig{Ledger: saved.LedgerID, Dir: scratch, Until: until})
	if err != nil {
		return nil, err
	}
	for _, text := range s.recovery.ClusterTrusts() {
		trust, err := verify.ParseTrust([]byte(text))
		if err != nil {
			return nil, err
		}
		b.otherTrusts = append(b.otherTrusts, trust)
	}
	err = verifyWithAny(ctx, b.state, saved)
	if f, ok := errors.AsType[*verify.Failure](err); ok && f.Class == verify.ClassTrust && f.Step != "ledger" {
		b.doubt = s.describeDoubt(b.name)
	} else if err != nil {
		return nil, fmt.Errorf("verify %s with %s: %w", b.name, s.recovery.Path, err)
	}
	// Following the keys loads the whole backup. A replay does both, so leave it to that if possible.
	lineageDir := filepath.Join(scratch, "lineage")
	if b.doubt != "" || verifyWithAny(ctx, b.keyring, saved) != nil {
		if err := s.followKeys(ctx, b, saved, lineageDir); err != nil {
			return nil, err
		}
		if err := verifyWithAny(ctx, b.keyring, saved, b.trust); err != nil {
			return nil, fmt.Errorf("verify the keyring %s with %s: %w", filepath.Base(b.keyring), s.recovery.Path, err)
		}
	}
	if err := s.replayLog(ctx, b, saved); err != nil {
		return nil, err
	}
	if b.trust == nil {
		if err := s.followKeys(ctx, b, saved, lineageDir); err != nil {
			return nil, err
		}
	}
	if extends(saved, b.trust) {
		b.trust = saved
	}
	if s.File.OwnsKEK() {
		b.retiredKEKs, err = s.retiredKEKsOf(b.keyring)
	}
	return b, err
}

// followKeys sets b.trust from the backup's own log. Those keys must verify a backup that saved does not.
func (s restorer) followKeys(ctx context.Context, b *verifiedBackup, saved *verify.Trust, dir string) (err error) {
	b.trust, err = trustInBackup(b.state, saved.LedgerID, dir)
	if err == nil && b.doubt != "" {
		err = verifyWithAny(ctx, b.state, b.trust)
	}
	if err != nil && b.doubt != "" {
		return fmt.Errorf("verify %s with the keys in its own log: %w", b.name, err)
	} else if err != nil { // the recovery file has verified it
		s.Log("note: cannot follow the keys in the backup's own log: %v", err)
		b.trust = saved
	}
	return nil
}

// replayLog brings a verified download up to the end of the continuous backup.
func (s restorer) replayLog(ctx context.Context, b *verifiedBackup, saved *verify.Trust) error {
	if b.download == nil {
		return nil
	}
	r, err := b.download.Replay(ctx, offline.ReplayConfig, saved)
	if err != nil {
		return err
	}
	b.replayed, b.state, b.keyring, b.trust = *r, r.State, r.Keyring, cmp.Or(r.Trust, b.trust)
	if r.Unconfirmed && b.doubt == "" {
		b.doubt = s.describeDoubt("the log after " + b.name)
	}
	if r.Commands > 0 {
		s.Log("Replayed %d commands after %s, and checked the state hash.", r.Commands, b.name)
	}
	return nil
}

func (s restorer) describeDoubt(what string) string {
	return fmt.Sprintf("The nodes that signed %s are not those in %s, so one of the two is older. The backup's own log leads to "+
		"their keys from the ledger's first keys. Only somebody with the key of a former node or admin could forge that.", what, s.recovery.Path)
}

func (s restorer) retiredKEKsOf(keyringFile string) (keks [][]byte, _ error) {
	f, err := os.Open(keyringFile)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	_, uses, err := backup.ReadKeyring(bufio.NewReaderSize(f, 1<<20))
	if err != nil {
		return nil, err
	}
	for _, use := range uses {
		i := slices.IndexFunc(s.recovery.Retired, func(old recovery.RetiredKeys) bool {
			kek, err := keyring.NewFileKEK(old.KEK, rand.Reader)
			return err == nil && kek.ID() == use.KEK
		})
		if i >= 0 {
			keks = append(keks, s.recovery.Retired[i].KEK)
		}
	}
	return keks, nil
}

func (s restorer) locateBackup(ctx context.Context, source string, cfg remote.FetchConfig) (*verifiedBackup, error) {
	if source != Newest || hosts.Exists(source) {
		if !cfg.Until.IsZero() {
			return nil, fmt.Errorf("--until needs the log in `backups`, but %s is a file; use --restore %s", source, Newest)
		}
		dir, name := filepath.Dir(source), strings.TrimSuffix(filepath.Base(source), ".creto-backup")+".creto-keyring"
		places := []string{filepath.Join(dir, name), filepath.Join(dir, "..", "keyrings", name)}
		at := slices.IndexFunc(places, hosts.Exists)
		if at < 0 {
			return nil, fmt.Errorf("the backup's keyring is missing; copy it, or any later one, to %s", places[0])
		}
		return &verifiedBackup{name: source, state: source, keyring: places[at]}, nil
	}
	if s.File.Backups == "" {
		return nil, fmt.Errorf("%s has no `backups`, so setup cannot find the newest backup; name a file with --restore FILE", s.File.Path)
	}
	cfg.Warn = func(text string) { s.Log("warning: %s.", text) }
	d, err := remote.FetchNewest(ctx, s.File.Backups, cfg)
	if err != nil {
		return nil, err
	}
	if d.Keyring == "" {
		return nil, fmt.Errorf("the backup %s has no keyring any more; `creto restore prepare` can restore it without names and other addenda", filepath.Base(d.State))
	}
	return &verifiedBackup{name: filepath.Base(d.State), state: d.State, keyring: d.Keyring, download: d}, nil
}

// verifyWithAny returns the last failure if none of the trust files verifies a file.
func verifyWithAny(ctx context.Context, path string, trusts ...*verify.Trust) (err error) {
	for _, trust := range trusts {
		if _, err = evidence.VerifyFile(ctx, path, trust, evidence.Options{Options: verify.Options{Now: time.Now()}}); err == nil {
			break
		}
	}
	return err
}

// extends reports whether a is a later trust file than b, with no restore between them.
func extends(a, b *verify.Trust) bool {
	knows := func(w verify.TrustWitness) bool {
		return slices.ContainsFunc(a.Witnesses, func(other verify.TrustWitness) bool { return other.Name == w.Name })
	}
	return len(a.Until) == len(b.Until) && !slices.ContainsFunc(b.Witnesses, func(w verify.TrustWitness) bool { return !knows(w) })
}

// trustInBackup unpacks a backup into dir for a moment, and derives the trust file of its time.
func trustInBackup(path string, id nhi.Digest, dir string) (*verify.Trust, error) {
	defer os.RemoveAll(dir)
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	store := offline.ReplayConfig(dir)
	if _, err := backup.Restore(store, bufio.NewReaderSize(f, 1<<20), nil); err != nil {
		return nil, err
	}
	log, err := ledger.Open(store)
	if err != nil {
		return nil, err
	}
	defer log.Close()
	snap, err := log.Read()
	if err != nil {
		return nil, err
	}
	defer snap.Close()
	return lineage.Trust(snap, id)
}
