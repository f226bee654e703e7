package offline

import (
	"bytes"
	"context"
	"crypto/rand"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"path/filepath"
	"slices"
	"time"

	"github.com/creto-systems/creto/consensus"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/ledger/publish"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/server/datadir"
	"github.com/creto-systems/creto/server/domains"
)

// maxSignature bounds a file with an admin's signature.
const maxSignature = 16 << 10

// ErrLogShort says that a node's log, or its state, is not what the node has put its signature to: it has lost its end, or is another.
var ErrLogShort = errors.New("the log does not match what this node has signed")

// offline is a stopped node, opened to be looked at and changed. Its store and its log are held until close.
type offline struct {
	cfg      *datadir.Config
	identity *datadir.Identity
	state    *ledger.Log
	log      *consensus.OfflineLog
	lost     *LostLog // set instead of log; see openForRecovery
}

func openOffline(dir string) (*offline, error) {
	return openNode(dir, func(_ *offline, logErr error) error { return logErr })
}

// openNode opens a node's log and state. check then decides about a log that is missing or damaged.
func openNode(dir string, check func(o *offline, logErr error) error) (_ *offline, err error) {
	o := new(offline)
	if o.cfg, err = datadir.LoadConfig(filepath.Join(dir, datadir.ConfigFile)); err != nil {
		return nil, err
	}
	if o.identity, err = o.cfg.LoadIdentity(); err != nil {
		return nil, err
	}
	defer func() {
		if err != nil {
			err = errors.Join(err, o.close())
		}
	}()
	var logErr error
	if o.log, logErr = consensus.OpenOffline(o.cfg.DataDir, false); logErr != nil && !consensus.Unreadable(logErr) {
		return nil, logErr
	}
	state := StateConfig(o.cfg)
	// What the node follows when it runs it follows here: its log is applied by recovery, too.
	if state.Skips, err = datadir.Skips(o.cfg.DataDir); err != nil {
		return nil, err
	}
	if o.state, err = ledger.Open(state); err != nil {
		return nil, errors.Join(logErr, err)
	}
	if err := check(o, logErr); err != nil {
		return nil, err
	}
	return o, nil
}

// StateConfig is how the state store of a node that does not run is opened.
func StateConfig(c *datadir.Config) ledger.Config {
	return ledger.Config{Dir: c.Path(datadir.StateDir), Kinds: domains.New().Kinds(), Logger: slog.New(slog.DiscardHandler), Tree: domains.Tree, Stopped: domains.Stopped}
}

// ReplayConfig is StateConfig for a temporary store below a directory.
func ReplayConfig(dir string) ledger.Config { return StateConfig(&datadir.Config{DataDir: dir}) }

func (o *offline) close() error {
	var errs []error
	if o.state != nil {
		errs = append(errs, o.state.Close())
	}
	if o.log != nil {
		errs = append(errs, o.log.Close())
	}
	return errors.Join(errs...)
}

// PrepareRecovery looks at a stopped voter that has outlived its cluster's quorum, and returns the statement that the admins must
// sign for it to go on: with these voters alone (this node, if none are named), from the end of its own log. What
// it knows to be committed, because it has signed a head that covers it, is applied to its state, as its next start would; nothing else
// is changed. Of several survivors take the one whose log is longest: that with the highest term at its end and, among those, the highest index.
//
// A cluster's only voter that has lost its log continues from its state. The LostLog is then not nil.
func PrepareRecovery(ctx context.Context, dir string, voters []nhi.ID, now time.Time) (_ *ledger.Continuation, _ *LostLog, err error) {
	o, err := openForRecovery(dir)
	if err != nil {
		return nil, nil, fmt.Errorf("prepare recovery: %w", err)
	}
	defer func() { err = errors.Join(err, o.close()) }()
	c, err := o.recovery(ctx, voters, now)
	if err != nil {
		return nil, nil, fmt.Errorf("prepare recovery: %w", err)
	}
	return c, o.lost, nil
}

// end returns the index and term of the last entry that the node has.
func (o *offline) end(snap *ledger.Snapshot) (index, term uint64, err error) {
	if o.lost != nil {
		return snap.Index(), snap.Term(), nil
	}
	_, index, term, err = o.log.Bounds()
	return index, term, err
}

// replay applies what the state store has lost in a crash, up to the seal that this node has signed last: so far everything is known to be
// committed. A log that does not reach it has lost its end, and the node must not sign below its mark.
func (o *offline) replay() error {
	mark, err := publish.OfflineMark(o.cfg.Path(publishDir))
	if err != nil {
		return err
	}
	done, err := o.reached(mark)
	if err != nil || done {
		return err
	}
	_, last, _, err := o.log.Bounds()
	if err != nil {
		return err
	}
	stop := errors.New("reached")
	err = o.log.Entries(o.state.AppliedIndex()+1, last, func(e consensus.OfflineEntry) error {
		if !e.Command {
			return nil
		}
		r, err := o.state.Apply([]ledger.Entry{{Index: e.Index, Term: e.Term, Data: e.Data}})
		if err != nil {
			return err
		}
		if s, ok := r[0].(ledger.SealResult); ok && s.Sealed && s.Epoch >= mark.Epoch {
			return stop
		}
		return nil
	})
	if err != nil && !errors.Is(err, stop) {
		return err
	}
	if done, err = o.reached(mark); err == nil && !done {
		err = fmt.Errorf("%w: the log is truncated before epoch %d, whose checkpoint the node signed", ErrLogShort, mark.Epoch)
	}
	return errors.Join(err, o.state.Sync())
}

// reached says whether the state covers the head that this node has signed last, and is of the same history.
func (o *offline) reached(mark publish.Height) (bool, error) {
	snap, err := o.state.Read()
	if errors.Is(err, ledger.ErrNoLedger) {
		return mark.Size == 0, nil
	}
	if err != nil {
		return false, err
	}
	if snap.Epoch() < mark.Epoch {
		return false, snap.Close()
	}
	root, err := snap.RootAt(ledger.SpineSlot, mark.Size)
	if err == nil && mark.Size > 0 && root != mark.Root {
		err = fmt.Errorf("%w: the state has root %x at size %d, but the node signed %x", ErrLogShort, root[:8], mark.Size, mark.Root[:8])
	}
	return true, errors.Join(err, snap.Close())
}

func (o *offline) recovery(ctx context.Context, voters []nhi.ID, now time.Time) (_ *ledger.Continuation, err error) {
	if o.lost == nil {
		if err := o.replay(); err != nil {
			return nil, err
		}
	}
	snap, err := o.state.Read()
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, snap.Close()) }()
	c := &ledger.Continuation{
		V: 1, How: ledger.Recovered, LedgerID: snap.LedgerID(), Node: o.identity.ID, Applied: snap.Index(), StateHash: snap.StateHash(), Epoch: snap.Epoch(),
		Voters: voters, Created: now.UnixNano(), StopAgents: snap.Active() >= level.Resilience,
	}
	if len(voters) == 0 {
		c.Voters = []nhi.ID{o.identity.ID}
	}
	slices.SortFunc(c.Voters, func(a, b nhi.ID) int { return bytes.Compare(a[:], b[:]) })
	spine, err := snap.Head(ledger.SpineSlot)
	if err != nil {
		return nil, err
	}
	c.SpineRoot = spine.Root
	if c.Last, c.Term, err = o.end(snap); err != nil {
		return nil, err
	}
	if err := o.checkBackups(ctx, snap, c.Last); err != nil {
		return nil, err
	}
	if c.TailCount = c.Last - c.Applied; c.TailCount > 0 {
		err = o.log.Entries(c.Applied+1, min(c.Last, c.Applied+ledger.MaxTail), func(e consensus.OfflineEntry) error {
			c.Tail = append(c.Tail, ledger.TailEntry{Index: e.Index, Term: e.Term, Kind: e.Kind, Digest: sha256.Sum256(e.Data)})
			return nil
		})
		if err != nil {
			return nil, err
		}
	}
	if _, err := io.ReadFull(rand.Reader, c.Nonce[:]); err != nil {
		return nil, err
	}
	if _, err := o.servers(snap, c.Voters); err != nil {
		return nil, err
	}
	return c, c.Check()
}

// servers are the Raft servers of voters.
func (o *offline) servers(snap *ledger.Snapshot, voters []nhi.ID) ([]consensus.Server, error) {
	members, err := snap.Members()
	if err != nil {
		return nil, err
	}
	var out []consensus.Server
	for _, id := range voters {
		i := slices.IndexFunc(members, func(m ledger.Member) bool { return m.ID == id && m.State == ledger.MemberVoter })
		if i < 0 {
			return nil, fmt.Errorf("node %s is not a voter", id)
		}
		out = append(out, consensus.Server{ID: id.String(), Addr: members[i].Address, Voter: true})
	}
	return out, nil
}

// FinishRecovery lets a stopped voter go on by a statement of PrepareRecovery that enough admins have signed: from its next start on the
// voters that it names are all that are asked. The first thing that the ledger then says is that, and what it went on from.
func FinishRecovery(dir string, signed *ledger.SignedContinuation) (err error) {
	o, err := openForRecovery(dir)
	if err != nil {
		return fmt.Errorf("finish recovery: %w", err)
	}
	defer func() { err = errors.Join(err, o.close()) }()
	if err := o.finish(signed); err != nil {
		return fmt.Errorf("finish recovery: %w", err)
	}
	return nil
}

func (o *offline) finish(signed *ledger.SignedContinuation) (err error) {
	raw, err := signed.Encode()
	if err != nil {
		return err
	}
	snap, err := o.state.Read()
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, snap.Close()) }()
	c, err := snap.CheckContinuation(raw)
	if err != nil {
		return err
	}
	if c.How != ledger.Recovered || c.Node != o.identity.ID {
		return fmt.Errorf("the statement is not a recovery statement for this node")
	}
	last, term, err := o.end(snap)
	if err != nil {
		return err
	}
	if last != c.Last || term != c.Term {
		return fmt.Errorf("the log ends at entry %d of term %d, but the admins signed entry %d of term %d: prepare and sign a new statement", last, term, c.Last, c.Term)
	}
	servers, err := o.servers(snap, c.Voters)
	if err != nil {
		return err
	}
	data, err := (&ledger.Command{Type: ledger.CommandContinue, Time: max(c.Created, snap.Time()), Continue: raw}).Encode()
	if err != nil {
		return err
	}
	if o.lost != nil {
		return o.replaceLog(c, servers[0], data)
	}
	return o.log.Continue(c.Last, servers, data)
}

// JoinSignatures puts a statement and admins' signature files together.
func JoinSignatures(statement []byte, files []string) (*ledger.SignedContinuation, error) {
	s := &ledger.SignedContinuation{Statement: statement}
	for _, name := range files {
		b, err := datadir.ReadFile(name, maxSignature)
		if err != nil {
			return nil, err
		}
		sig, err := ledger.DecodeAdminSignature(b)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", filepath.Base(name), err)
		}
		s.Signatures = append(s.Signatures, sig)
	}
	slices.SortFunc(s.Signatures, func(a, b ledger.AdminSignature) int { return bytes.Compare(a.Admin[:], b.Admin[:]) })
	s.Signatures = slices.CompactFunc(s.Signatures, func(a, b ledger.AdminSignature) bool { return a.Admin == b.Admin })
	return s, nil
}
