package ledgertest

import (
	"bytes"
	"crypto/ed25519"
	"fmt"
	"io"
	"slices"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/backup"
	"github.com/creto-systems/creto/ledger/keyring"
	"github.com/creto-systems/creto/ledger/restorelog"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/registry"
)

// Backup seals the log and returns a backup of its state, without the keyring.
func (f *Fixture) Backup() []byte {
	f.T.Helper()
	f.Seal()
	s := f.Read()
	defer f.close(s)
	var b bytes.Buffer
	_, err := backup.Write(s, &b, backup.Options{Content: backup.State, Node: f.Node.ID, Signer: f.Node.Key, Created: f.Now, Checkpoint: f.Anchor().Note})
	if err != nil {
		f.T.Fatalf("write backup: %v", err)
	}
	return b.Bytes()
}

// Load replaces the log with a backup's state, to which no command has been applied.
func (f *Fixture) Load(state []byte) *backup.Backup {
	f.T.Helper()
	return f.load(state, nil)
}

func (f *Fixture) load(state []byte, keyring io.Reader) *backup.Backup {
	f.T.Helper()
	f.Config.FS, f.Config.Dir = vfs.NewMem(), "state"
	b, err := backup.Restore(f.Config, bytes.NewReader(state), keyring)
	if err != nil {
		f.T.Fatalf("restore backup: %v", err)
	}
	f.Log = f.Open(f.Config)
	return b
}

// Restore continues from a backup in a new epoch, with a new log, one new node and a new log key.
// Entries then holds only the commands of that epoch. The options can change the admins' statement.
func (f *Fixture) Restore(state []byte, options ...func(*ledger.Continuation)) {
	f.T.Helper()
	f.continueFrom(f.Load(state), options)
}

// RestoreWithKeyring is Restore with a backup of the keyring.
func (f *Fixture) RestoreWithKeyring(state, keyring []byte) {
	f.T.Helper()
	f.continueFrom(f.load(state, bytes.NewReader(keyring)), nil)
}

func (f *Fixture) continueFrom(b *backup.Backup, options []func(*ledger.Continuation)) {
	f.T.Helper()
	f.ids++
	name := fmt.Sprintf("restored node %d", f.ids)
	f.Entries, f.Node = nil, NewIdentity(f.T, name, registry.Node)
	f.Voters = []*Identity{f.Node}
	f.LogKey, f.NodeEd = ed25519.NewKeyFromSeed(Seed(name + " log")[:32]), ed25519.NewKeyFromSeed(Seed(name + " ed")[:32])
	var err error
	if f.NodePQ, err = nhi.NewMLDSA44(Seed(name + " pq")[:32]); err != nil {
		f.T.Fatalf("make cosigning key: %v", err)
	}
	key := f.Node.Key.Public()
	f.goOn(&ledger.Continuation{
		How: ledger.Restored, Node: b.Node, Last: b.Index, Term: b.Term, Applied: b.Index, StateHash: b.StateHash, Epoch: b.Epoch,
		SpineRoot: b.SpineRoot, LogKey: f.VKey(verify.SpineOrigin(Cluster)),
		Nodes: []ledger.GenesisNode{{
			ID: f.Node.ID, Suite: key.Suite(), Public: key.Bytes(), Ed: f.NodeEd.Public().(ed25519.PublicKey), PQ: f.NodePQ.Public(), Address: "127.0.0.1:7001",
		}},
	}, options)
}

// RestoreRecording is a restore as the commands make it: it raises the level, stops all agents, and lets
// record write what was lost. restored is the state before the restore. keys is the keyring, or nil.
func (f *Fixture) RestoreRecording(state, keys []byte, kek keyring.KEK, record func(w *restorelog.Writer, restored *ledger.Snapshot)) {
	f.T.Helper()
	load := func() *backup.Backup {
		if keys == nil {
			return f.load(state, nil)
		}
		return f.load(state, bytes.NewReader(keys))
	}
	f.Config.Rehearsal = true
	load()
	scratch := f.Log
	f.Config.Rehearsal = false
	var commands [][]byte
	f.continueFrom(load(), []func(*ledger.Continuation){func(c *ledger.Continuation) {
		c.StopAgents, c.Level = true, ledger.SupportedLevel
		w, err := restorelog.Begin(restorelog.Config{
			Scratch: scratch, Statement: *c, Node: f.Node.ID, Key: f.Node.Key, KEK: kek,
			Emit: func(command []byte) error { commands = append(commands, command); return nil },
		})
		if err != nil {
			f.T.Fatalf("rehearse the restore: %v", err)
		}
		restored := f.Read()
		defer f.close(restored)
		record(w, restored)
		c.Recorded = w.Commands()
	}})
	for _, command := range commands {
		if _, err := f.TryApplyRaw(command); err != nil {
			f.T.Fatalf("apply a recorded command: %v", err)
		}
	}
}

// Recover continues after a loss of quorum, with Node as the only voter.
func (f *Fixture) Recover(options ...func(*ledger.Continuation)) {
	f.T.Helper()
	s := f.Read()
	c := &ledger.Continuation{How: ledger.Recovered, Node: f.Node.ID, Last: s.Index(), Term: f.Term, Applied: s.Index(), StateHash: s.StateHash(), Epoch: s.Epoch()}
	f.close(s)
	f.Voters = []*Identity{f.Node}
	f.goOn(c, options)
}

// goOn completes a statement, has all admins sign it, and applies it.
func (f *Fixture) goOn(c *ledger.Continuation, options []func(*ledger.Continuation)) {
	f.T.Helper()
	c.V, c.LedgerID, c.Voters, c.Created = 1, f.LedgerID, []nhi.ID{f.Node.ID}, f.Now
	for _, option := range options {
		option(c)
	}
	signed := &ledger.SignedContinuation{Statement: f.Encode(c)}
	for _, admin := range f.Admins {
		signature, err := ledger.SignContinuation(admin.Key, admin.ID, signed.Statement)
		if err != nil {
			f.T.Fatalf("sign continuation: %v", err)
		}
		signed.Signatures = append(signed.Signatures, signature)
	}
	slices.SortFunc(signed.Signatures, func(a, b ledger.AdminSignature) int { return bytes.Compare(a.Admin[:], b.Admin[:]) })
	f.Apply(&ledger.Command{Type: ledger.CommandContinue, Continue: f.Encode(signed)})
}
