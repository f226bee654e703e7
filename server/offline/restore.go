package offline

import (
	"bufio"
	"bytes"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/creto-systems/creto/consensus"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/backup"
	"github.com/creto-systems/creto/ledger/keyring"
	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/registry"
	"github.com/creto-systems/creto/nhi/spiffe"
	"github.com/creto-systems/creto/ops/lostevents"
	"github.com/creto-systems/creto/server/datadir"
)

// ErrNodeMissing says that FinishRestore did not find the directories of all nodes.
var ErrNodeMissing = errors.New("a node in the restore statement is missing from this directory")

// StatementFile is the statement in a directory that PrepareRestore has made.
const StatementFile = "statement.cbor"

// RestoreConfig says what cluster to make out of a backup.
type RestoreConfig struct {
	Dir     string // where the directories go: node1 …, admin …, ca; must be empty
	Backup  string // file of the state
	Keyring string // file of the keyring; optional: without it no addendum can be opened
	// KEK is the file of the key-encryption key that the keyring is wrapped under. Default, without a keyring: a new one.
	KEK string
	// KEKs, instead of KEK, is a file with a list keks as in a node's configuration, such as an old node's: keys in files, in a Vault
	// or in a token. It becomes the list of every new node. What it names by a relative path lies beside it, and is copied into the
	// new nodes' directories.
	KEKs string
	// PartialKeys lets addenda be whose key-encryption key is not among these; otherwise that is an error.
	PartialKeys bool
	Nodes       []datadir.InitNode
	Plain       bool // read and metrics listeners speak plain HTTP (loopback only)
	CAOnNodes   bool // each node gets a copy of the CA and renews its own certificate
	TTL         time.Duration
	Raft        datadir.RaftConfig
	NodeConfig  string // YAML file with settings for every node.yaml; optional

	// Backups and Archive are the old cluster's URLs, from which the restore reads the later events.
	// They default to those in NodeConfig.
	Backups, Archive string
	// Trusts verify those events. The first is the backup's, and the others are of earlier restores.
	Trusts []*verify.Trust
	// Setup is set if `creto setup` makes the restore.
	Setup *lostevents.Setup

	Random io.Reader // default crypto/rand
	Now    time.Time // default now
	// Progress, if it is set, is told how many bytes of the backup were read, for all nodes, and how many there are.
	Progress func(done, total uint64)
}

// RestoreResult says what PrepareRestore has made.
type RestoreResult struct {
	Backup    *backup.Backup
	Statement *ledger.Continuation
	File      string // the statement's
	NodeDirs  []string
	NodeIDs   []nhi.ID
	AdminSVID []spiffe.Files // of the founding admins, in the genesis's order; their keys are their own
	CADir     string
	Events    uint64 // that were held against their leaves
	KEKs      []backup.KEKUse
	// Rotate is the key-encryption key to which the new cluster must be rotated after its start, since it does not hold the one that
	// was current; zero if it does.
	Rotate keyring.ID
	Cutoff time.Time           // the backup's last commit time
	Lost   []lostevents.Tenant // what each tenant's review lists
	// Coverage says what was read of the time after Cutoff, for all tenants.
	Coverage lostevents.Coverage
}

// PrepareRestore makes the directories of a new cluster that has a backup's state: new nodes, a new certificate authority, a new log key.
// None of it starts before FinishRestore, which needs the admins' word on the statement: the new cluster goes on from the backup's head
// as a new epoch of the ledger, and the old one can never sign as it. Whether the backup is to be believed, `creto verify` says before.
func PrepareRestore(ctx context.Context, c RestoreConfig) (*RestoreResult, error) {
	if c.Random == nil {
		c.Random = rand.Reader
	}
	if c.Now.IsZero() {
		c.Now = time.Now()
	}
	r, err := c.prepare(ctx)
	if err != nil {
		return nil, fmt.Errorf("prepare restore: %w", err)
	}
	return r, nil
}

// peek reads the genesis out of a backup, which comes first in it.
func (c *RestoreConfig) peek() (raw []byte, err error) {
	found := errors.New("found")
	f, err := os.Open(c.Backup)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	_, err = backup.Read(bufio.NewReaderSize(f, 1<<20), func(key, value []byte) error {
		if len(raw) == 0 && backup.IsGenesisRow(key) {
			raw = bytes.Clone(value)
			return found
		}
		return nil
	})
	if !errors.Is(err, found) {
		return nil, errors.Join(errors.New("the backup has no genesis"), err)
	}
	return raw, nil
}

func (c *RestoreConfig) prepare(ctx context.Context) (_ *RestoreResult, err error) {
	raw, err := c.peek()
	if err != nil {
		return nil, err
	}
	keys, err := c.openKeys(ledger.LedgerID(raw))
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, keys.close()) }()
	made, err := datadir.InitAgain(datadir.InitConfig{
		Dir: c.Dir, Nodes: c.Nodes, Plain: c.Plain, CAOnNodes: c.CAOnNodes, TTL: c.TTL, Raft: c.Raft, Random: c.Random, Now: c.Now, KEKs: keys.list,
		NodeConfig: c.NodeConfig,
	}, raw, keys.seed)
	if err != nil {
		return nil, err
	}
	// Half a cluster is none: it was empty before.
	defer func() {
		if err != nil {
			err = errors.Join(err, datadir.ClearDir(c.Dir))
		}
	}()
	return c.write(ctx, made, keys)
}

// write gives the new nodes the backup's state, and makes the statement that their admins are to sign.
func (c *RestoreConfig) write(ctx context.Context, made *datadir.Again, keys *restoreKeys) (*RestoreResult, error) {
	r := &RestoreResult{CADir: made.CADir, NodeDirs: made.NodeDirs, AdminSVID: made.AdminSVID, File: filepath.Join(c.Dir, StatementFile)}
	for i, dir := range made.NodeDirs {
		r.NodeIDs = append(r.NodeIDs, made.Nodes[i].ID)
		err := keys.place(dir)
		if err == nil {
			r.Backup, err = c.restoreInto(dir, i)
		}
		if err != nil {
			return nil, fmt.Errorf("node %d: %w", i+1, err)
		}
	}
	if err := c.checkRestored(r, made, keys); err != nil {
		return nil, err
	}
	var err error
	if r.Statement, err = c.statement(r.Backup, made); err != nil {
		return nil, err
	}
	if err := c.recordLost(ctx, r, keys); err != nil {
		return nil, err
	}
	text, err := r.Statement.Encode()
	if err != nil {
		return nil, err
	}
	return r, datadir.CreateFile(r.File, text, 0o600)
}

// statement returns the statement without its recorded commands. Every restore stops all agents, and
// finalizes to the highest level, because no earlier release has run on the new nodes.
func (c *RestoreConfig) statement(b *backup.Backup, made *datadir.Again) (*ledger.Continuation, error) {
	s := &ledger.Continuation{
		V: 1, How: ledger.Restored, LedgerID: b.LedgerID, Node: b.Node, Last: b.Index, Term: b.Term, Applied: b.Index, StateHash: b.StateHash,
		Epoch: b.Epoch, SpineRoot: b.SpineRoot, LogKey: made.LogKey.String(), Created: c.Now.UnixNano(), Nodes: slices.Clone(made.Nodes),
		StopAgents: true, Level: level.Supported,
	}
	slices.SortFunc(s.Nodes, func(a, b ledger.GenesisNode) int { return bytes.Compare(a.ID[:], b.ID[:]) })
	for _, n := range s.Nodes {
		s.Voters = append(s.Voters, n.ID)
	}
	_, err := io.ReadFull(c.Random, s.Nonce[:])
	return s, err
}

// restoreInto makes the state store of node k.
func (c *RestoreConfig) restoreInto(dir string, k int) (_ *backup.Backup, err error) {
	cfg, err := datadir.LoadConfig(filepath.Join(dir, datadir.ConfigFile))
	if err != nil {
		return nil, err
	}
	if err := cfg.WriteRestoreTime(c.Now); err != nil {
		return nil, err
	}
	state, err := os.Open(c.Backup)
	if err != nil {
		return nil, err
	}
	defer state.Close()
	var keyring io.Reader
	if c.Keyring != "" {
		f, err := os.Open(c.Keyring)
		if err != nil {
			return nil, err
		}
		defer f.Close()
		keyring = bufio.NewReaderSize(f, 1<<20)
	}
	in := io.Reader(state)
	if info, err := state.Stat(); err == nil && c.Progress != nil {
		size := uint64(info.Size())
		in = &meteredReader{r: state, done: uint64(k) * size, total: size * uint64(len(c.Nodes)), progress: c.Progress}
	}
	return backup.Restore(StateConfig(cfg), bufio.NewReaderSize(in, 1<<20), keyring)
}

// meteredReader says how far it is.
type meteredReader struct {
	r           io.Reader
	done, total uint64
	progress    func(done, total uint64)
}

func (m *meteredReader) Read(b []byte) (int, error) {
	n, err := m.r.Read(b)
	m.done += uint64(n)
	m.progress(m.done, m.total)
	return n, err
}

// checkRestored holds every event of the first node's store against its leaf, and opens what the key-encryption keys are for.
// It also moves the new nodes to the suite of the backup's signer, or to the ledger's minimum if that is stronger.
func (c *RestoreConfig) checkRestored(r *RestoreResult, made *datadir.Again, keys *restoreKeys) (err error) {
	cfg, err := datadir.LoadConfig(filepath.Join(r.NodeDirs[0], datadir.ConfigFile))
	if err != nil {
		return err
	}
	l, err := ledger.Open(StateConfig(cfg))
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, l.Close()) }()
	snap, err := l.Read()
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, snap.Close()) }()
	r.Cutoff = time.Unix(0, snap.Time()).UTC()
	least, err := snap.MinSuite(registry.ClassKey)
	if err != nil {
		return err
	}
	if err := made.UseSuite(c.Random, max(least, r.Backup.Suite)); err != nil {
		return err
	}
	if r.Events, err = backup.CheckEvents(snap); err != nil {
		return err
	}
	if r.KEKs, err = backup.CheckKeyring(snap, keys.ring); err != nil && !c.PartialKeys {
		return &KEKError{Held: keys.ring.Held(), Err: err}
	}
	st, rotated, err := snap.KEKStatus()
	if held := keys.ring.Held(); rotated && !slices.Contains(held, st.KEK) {
		r.Rotate = held[0]
	}
	return err
}

// FinishRestore lets the nodes that PrepareRestore has made in a directory begin, by its statement with enough admins' signatures: each
// gets the same beginning of a Raft log, which says so first of all. One whose directory is not there any more is passed over, and is an
// error in the end: the cluster counts it as a voter.
func FinishRestore(dir string, signed *ledger.SignedContinuation) error {
	raw, err := signed.Encode()
	if err != nil {
		return fmt.Errorf("finish restore: %w", err)
	}
	own, err := datadir.ReadFile(filepath.Join(dir, StatementFile), 1<<20)
	if err == nil && !bytes.Equal(own, signed.Statement) {
		err = errors.New("the signed statement does not match the one in this directory")
	}
	if err != nil {
		return fmt.Errorf("finish restore: %w", err)
	}
	_, c, err := ledger.DecodeSignedContinuation(raw)
	if err != nil {
		return fmt.Errorf("finish restore: %w", err)
	}
	recorded, err := readRecorded(dir, c.Recorded)
	if err != nil {
		return fmt.Errorf("finish restore: %w", err)
	}
	done := 0
	var missing []string
	for i := 1; i <= len(c.Nodes); i++ {
		name := fmt.Sprintf("node%d", i)
		node := filepath.Join(dir, name)
		if _, err := os.Stat(node); errors.Is(err, fs.ErrNotExist) {
			missing = append(missing, name)
			continue
		}
		err := beginRestored(node, raw, recorded)
		if err != nil && !errors.Is(err, consensus.ErrHasState) { // an earlier call came as far
			return fmt.Errorf("finish restore: node %d: %w", i, err)
		}
		done++
	}
	if done == 0 {
		return errors.New("finish restore: the directory contains no nodes")
	}
	if len(missing) > 0 {
		return fmt.Errorf("finish restore: %w: %s; the other %d can start; move any unfinished node directory back and run the command again",
			ErrNodeMissing, strings.Join(missing, ", "), done)
	}
	return os.RemoveAll(filepath.Join(dir, recordedFile)) // it has record keys, which an erasure could not reach
}

func beginRestored(dir string, raw []byte, recorded [][]byte) (err error) {
	cfg, err := datadir.LoadConfig(filepath.Join(dir, datadir.ConfigFile))
	if err != nil {
		return err
	}
	l, err := ledger.Open(StateConfig(cfg))
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, l.Close()) }()
	snap, err := l.Read()
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, snap.Close()) }()
	c, err := snap.CheckContinuation(raw)
	if err != nil {
		return err
	}
	data, err := (&ledger.Command{Type: ledger.CommandContinue, Time: max(c.Created, snap.Time()), Continue: raw}).Encode()
	if err != nil {
		return err
	}
	log, err := consensus.OpenOffline(cfg.DataDir, true)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, log.Close()) }()
	var servers []consensus.Server
	for i := range c.Nodes {
		servers = append(servers, consensus.Server{ID: c.Nodes[i].ID.String(), Addr: c.Nodes[i].Address, Voter: true})
	}
	return log.Continue(0, servers, append([][]byte{data}, recorded...)...)
}
