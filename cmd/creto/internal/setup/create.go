package setup

import (
	"bytes"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/creto-systems/creto/cmd/creto/node/datadir"
	"github.com/creto-systems/creto/cmd/creto/node/offline"
	"github.com/creto-systems/creto/internal/evidence"
	"github.com/creto-systems/creto/internal/lib/durable"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/keyfile"
	"github.com/creto-systems/creto/nhi/spiffe"
)

// A new or restored cluster is built in a staging directory, and saving the recovery file commits it.
// Before that, no node has had its keys, and the next run starts over. After it, that run publishes it.
func (s *Setup) staging() string { return s.dir + ".new" }

func (s *Setup) clearStaging() error {
	if entries, _ := os.ReadDir(s.dir); len(entries) > 0 {
		return fmt.Errorf("%s is not empty; to keep using its cluster, it needs %s; to write a new one, move it away", s.dir, s.recoveryPath)
	}
	return os.RemoveAll(s.staging())
}

// create makes a cluster's keys, node directories and recovery file.
func (s *Setup) create() (err error) {
	if err := s.clearStaging(); err != nil {
		return err
	}
	if s.recovery, err = NewRecovery(rand.Reader); err != nil {
		return err
	}
	if _, err := s.settings(0); err != nil { // before the prompt
		return err
	}
	if s.passphrase, err = s.Passphrase("new passphrase for "+s.recoveryPath, true); err != nil {
		return err
	}
	made, err := datadir.Init(datadir.InitConfig{Dir: s.staging(), Nodes: s.File.nodes(), CAOnNodes: true, Admins: 2})
	if err != nil {
		return err
	}
	r := s.recovery
	for _, path := range made.AdminKeys {
		key, _, err := keyfile.Read(path, nil)
		if err != nil {
			return err
		}
		r.Admins = append(r.Admins, key)
	}
	genesis, err1 := made.Genesis.Encode()
	history := verify.NewKeyHistory(made.LedgerID)
	err2 := history.Add(&verify.Leaf{Kind: ledger.KindGenesis, Time: made.Genesis.Created}, genesis)
	r.Trust = string(history.Trust().Format())
	r.KEK, err = os.ReadFile(filepath.Join(made.NodeDirs[0], datadir.KEKFile))
	if err = errors.Join(err1, err2, err, s.adopt(made.NodeIDs)); err == nil {
		err = r.Create(s.recoveryPath, s.passphrase)
	}
	if err != nil && !exists(s.recoveryPath) {
		return errors.Join(err, os.RemoveAll(s.staging()))
	} else if err != nil {
		return err
	}
	s.Log("Wrote %s. Store a copy away from the hosts and the backups; it and its passphrase cannot be replaced.", s.recoveryPath)
	return nil
}

// adopt copies the staged CA and the nodes' IDs to the recovery data, and completes the nodes.
func (s *Setup) adopt(ids []nhi.ID) error {
	r := s.recovery
	ca, err := spiffe.LoadCA(filepath.Join(s.staging(), datadir.CADir), rand.Reader)
	if err == nil {
		r.CACert, r.CAKey, err = ca.PEM()
	}
	r.Founders = nil
	for i, n := range s.File.nodes() {
		r.Founders = append(r.Founders, datadir.PeerConfig{ID: ids[i], Peer: n.Peer, GRPC: n.GRPC})
	}
	for i := 0; i < len(ids) && err == nil; i++ {
		err = s.completeNode(i, filepath.Join(s.staging(), nodeName(i)))
	}
	return err
}

// completeNode gives a new node's directory the gateway's key and the settings.
func (s *Setup) completeNode(i int, dir string) error {
	files, err := s.settings(i)
	if key := filepath.Join(dir, datadir.GatewayKeyFile); err == nil && !exists(key) {
		err = keyfile.WritePlain(key, s.recovery.Gateway)
	}
	if err != nil {
		return err
	}
	return files.write(dir)
}

// publish moves a committed staging directory into place, without the keys that are in the recovery
// file. It reports whether there was one.
func (s *Setup) publish() (bool, error) {
	ca, err := spiffe.LoadCA(filepath.Join(s.staging(), nodeName(0), datadir.CADir), rand.Reader)
	if err != nil || !ca.Certificate().Equal(s.ca.Certificate()) {
		return false, nil
	}
	for _, name := range []string{datadir.CADir, "admin", "admin2"} {
		if err := os.RemoveAll(filepath.Join(s.staging(), name)); err != nil {
			return false, err
		}
	}
	_ = os.Remove(s.dir) // only if it is empty
	return true, durable.Rename(s.staging(), s.dir)
}

// Restore writes the directories of a new cluster that has a backup's state, with all agents stopped.
// A keyring with the backup's name must be beside it, or in ../keyrings.
func (s *Setup) Restore(ctx context.Context, backup string) error {
	return s.withRelease(func() error { return s.restore(ctx, backup) })
}

func (s *Setup) restore(ctx context.Context, backup string) error {
	if err := s.open(); err != nil {
		return err
	}
	if resumed, err := s.publish(); err != nil {
		return err
	} else if resumed {
		s.explainStart()
		return nil
	}
	if entries, _ := os.ReadDir(s.dir); len(entries) > 0 {
		return fmt.Errorf("%s has the old cluster's files; stop its nodes, and move it away", s.dir)
	}
	name := strings.TrimSuffix(filepath.Base(backup), ".creto-backup") + ".creto-keyring"
	places := []string{filepath.Join(filepath.Dir(backup), name), filepath.Join(filepath.Dir(backup), "..", "keyrings", name)}
	at := slices.IndexFunc(places, exists)
	if at < 0 {
		return fmt.Errorf("the backup's keyring is missing; copy it, or any later one, to %s", places[0])
	}
	trust, err := verify.ParseTrust([]byte(s.recovery.Trust))
	if err != nil {
		return err
	}
	for _, file := range []string{backup, places[at]} {
		if _, err := evidence.VerifyFile(ctx, file, trust, evidence.Options{Options: verify.Options{Now: time.Now()}}); err != nil {
			return fmt.Errorf("verify %s with the keys in %s, which must be the newest copy: %w", file, s.recoveryPath, err)
		}
	}
	if err := errors.Join(s.clearStaging(), s.loadPrices(ctx)); err != nil {
		return err
	}
	if err := s.stageRestore(backup, places[at]); err != nil {
		return errors.Join(err, os.RemoveAll(s.staging()))
	}
	if err := errors.Join(s.saveRecovery(), s.loadKeys()); err != nil {
		return err
	}
	if _, err := s.publish(); err != nil {
		return err
	}
	s.Log("Restored %s. Events after its time are lost. Agents stay stopped until you have worked through %s.", backup, filepath.Join(s.dir, offline.ChecklistFile))
	s.explainStart()
	return nil
}

func (s *Setup) stageRestore(backup, keyring string) error {
	// The restore reads the key-encryption keys from files laid out as in a node.
	keys, err := os.MkdirTemp(filepath.Dir(s.dir), ".creto-kek-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(keys)
	r := s.recovery
	list, err := (&datadir.Config{KEKs: s.File.Node.KEKs}).YAML()
	if err := errors.Join(err, settings{datadir.ConfigFile: list, datadir.KEKFile: r.KEK}.write(keys)); err != nil {
		return err
	}
	made, err := offline.PrepareRestore(offline.RestoreConfig{
		Dir: s.staging(), Backup: backup, Keyring: keyring, KEKs: filepath.Join(keys, datadir.ConfigFile), Nodes: s.File.nodes(), CAOnNodes: true, StopAgents: true,
	})
	if err != nil {
		return err
	}
	statement, err1 := made.Statement.Encode()
	signature, err2 := ledger.SignContinuation(s.adminKey, r.Admins[0].ID, statement)
	if err := errors.Join(err1, err2); err != nil {
		return err
	}
	if err := offline.FinishRestore(s.staging(), &ledger.SignedContinuation{Statement: statement, Signatures: []ledger.AdminSignature{signature}}); err != nil {
		return err
	}
	r.OldCAs = append(r.OldCAs, bytes.Join([][]byte{r.CACert, r.CAKey}, nil))
	return s.adopt(made.NodeIDs)
}

// saveRecovery replaces the recovery file with one that still has all its keys.
func (s *Setup) saveRecovery() error {
	data, err := s.recovery.Encrypt(s.passphrase)
	if err == nil {
		err = durable.ReplaceAndSync(s.recoveryPath, data, 0o600)
	}
	if err == nil {
		s.Log("Updated %s for the new nodes. Replace your stored copy.", s.recoveryPath)
	}
	return err
}
