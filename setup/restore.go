package setup

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/creto-systems/creto/internal/durable"
	"github.com/creto-systems/creto/internal/passphrase"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/keyring"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/nhi/keyfile"
	"github.com/creto-systems/creto/ops/lostevents"
	"github.com/creto-systems/creto/server/datadir"
	"github.com/creto-systems/creto/server/offline"
	"github.com/creto-systems/creto/setup/consent"
	"github.com/creto-systems/creto/setup/hosts"
	"github.com/creto-systems/creto/setup/recovery"
)

// Restore writes the directories of a new cluster that has a backup's state, with all agents stopped.
// source is a file or [Newest]. A keyring with the file's name must be beside it, or in ../keyrings.
func (s *Setup) Restore(ctx context.Context, source string) error {
	return s.withHosts(ctx, func(ctx context.Context) error {
		if err := s.openRecovery(); err != nil {
			return err
		}
		resumed, err := staging{s.cluster}.publish()
		if err == nil && !resumed {
			err = restorer{s.cluster}.write(ctx, source, s.Until)
		}
		if err != nil {
			return err
		}
		return s.start(ctx, true)
	})
}

// restorer turns a backup into the directories of new nodes.
type restorer struct{ *cluster }

func (s restorer) write(ctx context.Context, source string, until time.Time) error {
	staged := staging(s)
	oldFiles, _ := os.ReadDir(s.dir)
	if len(oldFiles) > 0 && s.hosts.Driver.Direct() && slices.ContainsFunc(s.hosts.Probe(ctx, s.recovery.VoterAddrs()...), hosts.Probe.Answered) {
		return fmt.Errorf("%s has the old cluster's files, and its nodes still run; stop them; to continue a restore, run setup without --restore", s.dir)
	}
	if err := s.hosts.Driver.CheckEmpty(ctx, s.File.AllHosts()); err != nil {
		return err
	}
	scratch, err := os.MkdirTemp(filepath.Dir(s.dir), ".creto-restore-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(scratch)
	b, err := s.openBackup(ctx, source, until, scratch)
	if err != nil {
		return err
	}
	if b.replayed.Erasures != "" {
		s.Log("warning: %s", b.replayed.Erasures)
	}
	if concern := strings.TrimSpace(b.replayed.Loss + " " + b.doubt); concern != "" {
		s.Log("%s", concern)
		id := consent.ID{Verb: consent.Restore, Object: b.name}
		if err := s.confirm(id.Describe("restore %s", b.name)); err != nil {
			return err
		}
	}
	if len(oldFiles) > 0 {
		kept := s.dir + ".old-" + time.Now().UTC().Format("20060102T150405Z")
		if err := durable.Rename(s.dir, kept); err != nil {
			return err
		}
		s.Log("Moved the old cluster's files to %s. Keep its trust.txt for earlier receipts and audits.", kept)
	}
	if err := errors.Join(staged.clear(), s.keepRecoveryIfRunning(ctx)); err != nil {
		return err
	}
	made, err := s.restoreInto(ctx, b, offline.RestoreConfig{
		Dir: staged.path(), Nodes: s.File.Nodes(), Backups: s.File.Backups, Archive: s.File.Archive, Trusts: append([]*verify.Trust{b.trust}, b.otherTrusts...),
		Setup: describeSetup(s.recovery),
	}, scratch)
	if err == nil {
		s.recovery.OldCAs = append(s.recovery.OldCAs, bytes.Join([][]byte{s.recovery.CACert, s.recovery.CAKey}, nil))
		s.recovery.Restored = true
		s.recovery.KeepTrust()
		if len(s.recovery.Retired) > 0 { // the backup can have any of those keys
			s.recovery.Rotation = &recovery.Rotation{KEKs: b.retiredKEKs}
		}
		err = staged.adopt(made.NodeIDs)
	}
	if err != nil {
		return errors.Join(err, os.RemoveAll(staged.path()))
	}
	if err := s.saveRecovery(); err != nil {
		return err
	}
	if _, err := staged.publish(); err != nil {
		return err
	}
	s.Log("Restored %s, %s.", b.name, describeAge(made))
	s.Log("%s", made.Coverage)
	if err := checkHasTenant(made); err != nil {
		s.Log("warning: %v", err)
	}
	for _, t := range made.Lost {
		if len(made.Lost) > 1 {
			s.Log("Tenant %s:", t.Tenant)
		}
		for _, line := range t.Describe() {
			s.Log("%s", line)
		}
	}
	return nil
}

// describeSetup returns the keys that the rotation after a restore replaces or revokes again.
func describeSetup(r *recovery.File) *lostevents.Setup {
	s := &lostevents.Setup{Authority: r.Authority.ID}
	for _, current := range []keyfile.Key{r.Authority, r.Gateway} {
		for age, key := range r.KeysOf(current) {
			private, err := key.Private()
			if err != nil { // setup cannot use it, so the review lists its events
				continue
			}
			id := private.Public().ID()
			if s.Keys = append(s.Keys, id); age > 0 && current.ID == r.Gateway.ID {
				s.Revokes = append(s.Revokes, id)
			}
		}
	}
	return s
}

// keepRecoveryIfRunning copies the recovery file if the old cluster still works, because the restore
// replaces the CA by which setup reaches it.
func (s restorer) keepRecoveryIfRunning(ctx context.Context) error {
	if !s.hosts.Driver.Direct() { // only a port forward reaches a pod
		return nil
	}
	leader, runs := s.hosts.FindLeader(ctx, nil)
	if !runs {
		return nil
	}
	data, err := datadir.ReadFile(s.recovery.Path, passphrase.MaxFileBytes)
	if err != nil {
		return err
	}
	kept := s.recovery.Path + "." + time.Now().UTC().Format("20060102T150405Z")
	s.Log("warning: the old cluster still runs at %s. Stop it before you start the new nodes, which use the same buckets and send mail. "+
		"To keep it instead, replace %s with %s. To test a backup, use --test-restore.", leader.Addr, s.recovery.Path, kept)
	return durable.ReplaceAndSync(kept, data, 0o600)
}

// TestRestore restores a backup into a temporary directory, reports its age and deletes it. It starts
// no node, and reads nothing but the backup, the archive and the key-encryption keys.
func (s *Setup) TestRestore(ctx context.Context, source string) error {
	if err := s.openRecovery(); err != nil {
		return err
	}
	scratch, err := os.MkdirTemp("", "creto-test-restore-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(scratch)
	r := restorer{s.cluster}
	b, err := r.openBackup(ctx, source, s.Until, scratch)
	if err != nil {
		return err
	}
	if b.doubt != "" {
		s.Log("note: %s", b.doubt)
	}
	made, err := r.restoreInto(ctx, b, offline.RestoreConfig{Dir: filepath.Join(scratch, "cluster"), Nodes: s.File.Nodes()[:1]}, scratch)
	if err != nil {
		return err
	}
	if err := checkHasTenant(made); err != nil {
		return err
	}
	if b.replayed.Loss != "" {
		return fmt.Errorf("the continuous backup is incomplete. %s If the cluster runs, delete an object that cannot be used; "+
			"within two minutes of a gap, the leader starts a new base", b.replayed.Loss)
	}
	s.Print("The backup %s can be restored. It is %s.", b.name, describeAge(made))
	s.Print("Verified its signatures, %d events and its keyring. Nothing was changed.", made.Events)
	return r.testArchive(ctx, made.NodeDirs[0])
}

// restoreInto writes nodes that are ready to start. c names their directory and addresses.
func (s restorer) restoreInto(ctx context.Context, b *verifiedBackup, c offline.RestoreConfig, scratch string) (*offline.RestoreResult, error) {
	// The restore reads the key-encryption keys from files laid out as in a node.
	r, keys := s.recovery, filepath.Join(scratch, "keys")
	files := hosts.Settings{}
	list, err := (&datadir.Config{KEKs: append(files.AddKEKs(r.KEK, b.retiredKEKs), s.File.Node.KEKs...)}).YAML()
	files[datadir.ConfigFile] = list
	if err := errors.Join(err, files.Write(keys)); err != nil {
		return nil, err
	}
	c.Backup, c.Keyring, c.KEKs, c.CAOnNodes = b.state, b.keyring, filepath.Join(keys, datadir.ConfigFile), true
	made, err := offline.PrepareRestore(ctx, c)
	if errors.Is(err, keyring.ErrNoKEK) && s.File.OwnsKEK() {
		return nil, fmt.Errorf("%s lacks the key-encryption key of %s; use a copy from after the last rotation", s.recovery.Path, b.name)
	} else if err != nil {
		return nil, err
	}
	statement, err := made.Statement.Encode()
	if err != nil {
		return nil, err
	}
	// Only the key from the backup's time counts. Any other is refused before anything is written.
	for _, key := range r.KeysOf(r.Admins[0]) {
		if err = finishRestore(c.Dir, statement, key); !errors.Is(err, ledger.ErrContinuation) {
			return made, err
		}
	}
	return nil, fmt.Errorf("%s accepts no admin key in %s; use a copy from after the last rotation: %w", b.name, s.recovery.Path, err)
}

func finishRestore(dir string, statement []byte, admin keyfile.Key) error {
	key, err := admin.Private()
	if err != nil {
		return err
	}
	signature, err := ledger.SignContinuation(key, admin.ID, statement)
	if err != nil {
		return err
	}
	return offline.FinishRestore(dir, &ledger.SignedContinuation{Statement: statement, Signatures: []ledger.AdminSignature{signature}})
}

// checkHasTenant fails for a backup from before setup created the tenant.
func checkHasTenant(made *offline.RestoreResult) error {
	if made.Backup.Logs < 2 { // the system log is one
		return errors.New("this backup is from before the tenant was created, so it has none of its data; use a later one")
	}
	return nil
}

func describeAge(made *offline.RestoreResult) string {
	at := time.Unix(0, made.Backup.Created)
	return fmt.Sprintf("from %s, %s ago", at.UTC().Format("2006-01-02 15:04:05 UTC"), time.Since(at).Round(time.Second))
}
