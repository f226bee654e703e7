package server

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/creto-systems/creto/consensus"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/publish"
	"github.com/creto-systems/creto/ledger/transfer"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/server/datadir"
)

// Where a node says what was wrong with it.
const (
	logEvidence   = consensus.LogDir + "/QUARANTINE.json"
	stateEvidence = datadir.StateDir + "/creto-quarantine"
	retakenDir    = datadir.LocalDir + "/retaken" // evidence of what was replaced in place
	maxEvidence   = 1 << 20
	retakePause   = time.Second // between two rounds over the other nodes
)

// QuarantineFile returns the file in which a node has recorded corruption of its Raft log or its
// state, or "" if there is none.
func QuarantineFile(cfg *datadir.Config) string {
	for _, name := range []string{logEvidence, stateEvidence} {
		if _, err := os.Stat(cfg.Path(name)); err == nil {
			return cfg.Path(name)
		}
	}
	return ""
}

// RetakeConfig says whose state is replaced.
type RetakeConfig struct {
	Dir    string       // of a node that does not run
	Logger *slog.Logger // optional
}

// Retaken says what was done.
type Retaken struct {
	From     string // whose state it has now
	Index    uint64 // where that stands in the Raft log
	Epoch    uint64
	Mark     publish.Height // which stays
	Evidence string         // directory with what was wrong
}

// Errors of Retake; match them with errors.Is.
var (
	// ErrSound: there is no evidence against the node, and nothing to replace.
	ErrSound = errors.New("nothing was found wrong with this node's log or state")
	// ErrMarkAhead: the node has signed a later head than the state has that it would take.
	ErrMarkAhead = errors.New("this node has signed a checkpoint newer than the received state")
	// ErrMarkBeside: the node has signed a head that the others contradict.
	ErrMarkBeside = errors.New("this node has signed a checkpoint that conflicts with the other nodes")
)

// Retake replaces log and state of a stopped node that were found damaged by those of another node, until ctx ends. The node stays who it is, with
// its keys, its vote and its signing mark. It votes in nothing meanwhile, and what it takes reaches at least as far as what it
// may have acknowledged: the end of its log is read from there, and a log that cannot say where it ends cannot be replaced in place. Nor can a
// node that has signed something else than the others: its signatures stand against it, and a new node has new keys.
func Retake(ctx context.Context, cfg RetakeConfig) (_ *Retaken, err error) {
	s := &Server{log: cfg.Logger}
	if s.log == nil {
		s.log = slog.New(slog.DiscardHandler)
	}
	defer func() {
		if err != nil {
			err = fmt.Errorf("take state again: %w", err)
		}
	}()
	c, err := datadir.LoadConfig(filepath.Join(cfg.Dir, datadir.ConfigFile))
	if err != nil {
		return nil, err
	}
	s.cfg = *c
	s.cfg.EnsureDefaults()
	if s.identity, err = s.cfg.LoadIdentity(); err != nil {
		return nil, err
	}
	// Held to the end, so that the node does not start meanwhile.
	local, err := publish.OpenOffline(s.cfg.Path(datadir.LocalDir + "/publish"))
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, local.Close()) }()
	return s.retake(ctx, local)
}

// evidence is what was found wrong with a stopped node, by file name.
func (s *Server) evidenceAgainst(local *publish.Offline) (map[string][]byte, error) {
	out := make(map[string][]byte)
	for _, name := range []string{logEvidence, stateEvidence} {
		b, err := datadir.ReadFile(s.cfg.Path(name), maxEvidence)
		switch {
		case err == nil:
			out[filepath.Base(name)] = b
		case !errors.Is(err, fs.ErrNotExist):
			return nil, err
		}
	}
	e, err := local.Diverged()
	if err != nil {
		return nil, err
	}
	if e != nil {
		if out["diverged.json"], err = json.MarshalIndent(e, "", "  "); err != nil {
			return nil, err
		}
	}
	if len(out) == 0 {
		return nil, ErrSound
	}
	return out, nil
}

// acknowledged is the last entry that the node may have acknowledged.
func (s *Server) acknowledged(evidence []byte) (uint64, error) {
	end, err := consensus.LogEnd(s.cfg.DataDir)
	if err != nil {
		return 0, fmt.Errorf("cannot find the end of the node's log: remove the node and join a new one: %w", err)
	}
	if evidence == nil {
		return end, nil
	}
	var e consensus.Evidence
	if err := json.Unmarshal(evidence, &e); err != nil {
		return 0, fmt.Errorf("read evidence against the log: %w", err)
	}
	if e.End > 0 && e.End-1 > end {
		return 0, fmt.Errorf("the node's log is truncated at entry %d of %d: remove the node and join a new one", end, e.End-1)
	}
	return end, nil
}

func (s *Server) retake(ctx context.Context, local *publish.Offline) (*Retaken, error) {
	evidence, err := s.evidenceAgainst(local)
	if err != nil {
		return nil, err
	}
	end, err := s.acknowledged(evidence[filepath.Base(logEvidence)])
	if err != nil {
		return nil, err
	}
	r := &Retaken{}
	if r.Mark, err = local.Mark(); err != nil {
		return nil, err
	}
	if s.book, err = openBook(s.cfg.Path(datadir.BookFile), s.cfg.Peers); err != nil {
		return nil, err
	}
	if err := s.openSource(); err != nil {
		return nil, err
	}
	own := s.cfg.Advertise.GRPC
	if own == "" {
		own = s.cfg.Listen.GRPC
	}
	s.conns = &conns{source: s.source, trustDomain: s.identity.Genesis.TrustDomain, own: own, book: s.book, byID: make(map[nhi.ID]conn)}
	defer func() { _ = s.conns.close() }()
	s.fetcher = transfer.NewFetcher(transfer.FetcherConfig{
		Dir: s.cfg.Path(transferDir), LedgerID: s.identity.LedgerID, LogEnd: func() uint64 { return end }, Logger: s.log,
		Check: func(m *transfer.Manifest) error {
			_, err := position(m.Index, m.Term, m.Configurations).Members()
			return err
		},
		Verify: func(dir string) error { return marked(dir, r.Mark) },
	})
	stop := s.reportTransfer(ctx)
	m, from, err := s.fetchAny(ctx)
	stop()
	if err != nil {
		return nil, err
	}
	// State may have been here before, taken for another reason and not looked at like this.
	if err := marked(s.cfg.Path(transferDir+"/state"), r.Mark); err != nil {
		return nil, errors.Join(err, os.RemoveAll(s.cfg.Path(transferDir)))
	}
	r.From, r.Index, r.Epoch = from, m.Index, m.Epoch
	if r.Evidence, err = s.keepEvidence(evidence); err != nil {
		return nil, err
	}
	if err := s.takeOver(); err != nil {
		return nil, err
	}
	if s.tookOver.IsZero() {
		return nil, errors.New("the previously received state was older than this node's log and has been deleted: try again")
	}
	// The last: a crash before this line leaves evidence against state that is gone, and Retake is called once more.
	return r, local.ForgetDiverged()
}

// marked says whether state has, at the size that this node has signed, the root that it has signed.
func marked(dir string, mark publish.Height) error {
	if mark.Size == 0 {
		return nil
	}
	_, err := ledger.LookAtCheckpoint(dir, nil, func(snap *ledger.Snapshot) error {
		if snap.Epoch() < mark.Epoch {
			return fmt.Errorf("%w: it signed epoch %d, but the state ends at %d", ErrMarkAhead, mark.Epoch, snap.Epoch())
		}
		root, err := snap.RootAt(ledger.SpineSlot, mark.Size)
		if err == nil && root != mark.Root {
			err = fmt.Errorf("%w: at size %d it signed root %x, but theirs is %x: remove the node and join a new one", ErrMarkBeside, mark.Size, mark.Root[:8], root[:8])
		}
		return err
	})
	return err
}

// fetchAny asks the other nodes, one after another and again, until one has given its state.
func (s *Server) fetchAny(ctx context.Context) (*transfer.Manifest, string, error) {
	for {
		ids := s.book.nodes()
		ids = slices.DeleteFunc(ids, func(id nhi.ID) bool { return id == s.identity.ID })
		if len(ids) == 0 {
			return nil, "", fmt.Errorf("%w: list the other nodes under peers in %s; if this is the only node, follow docs/runbooks/log-damaged.md#one-host", errNoAddress, datadir.ConfigFile)
		}
		m, from, errs, final := askEach(ids, func(id nhi.ID) (*transfer.Manifest, error) { return s.fetcher.Run(ctx, &peerSource{s, id}) })
		if m != nil {
			return m, from.String(), s.rememberSource(from)
		}
		if final {
			return nil, "", errors.Join(append(errs, os.RemoveAll(s.cfg.Path(transferDir)))...)
		}
		s.log.InfoContext(ctx, "no node has given its state yet", "err", errors.Join(errs...))
		timer := time.NewTimer(retakePause)
		select {
		case <-timer.C:
		case <-ctx.Done():
			timer.Stop()
			return nil, "", errors.Join(append(errs, ctx.Err())...)
		}
	}
}

// askEach asks nodes, one after another, until one gives its state. One that has not got as far as this node's mark may lag behind: it is the end
// only if all of them say so, while a contradiction by any is; then asking again is of no use.
func askEach(ids []nhi.ID, take func(nhi.ID) (*transfer.Manifest, error)) (m *transfer.Manifest, from nhi.ID, errs []error, final bool) {
	ahead := 0
	for _, id := range ids {
		m, err := take(id)
		if err == nil {
			return m, id, nil, false
		}
		errs = append(errs, err)
		if errors.Is(err, ErrMarkBeside) {
			return nil, nhi.ID{}, errs, true
		}
		if errors.Is(err, ErrMarkAhead) {
			ahead++
		}
	}
	return nil, nhi.ID{}, errs, ahead == len(ids)
}

// keepEvidence copies what was found wrong: the directories in which it stands are about to be replaced.
func (s *Server) keepEvidence(files map[string][]byte) (string, error) {
	dir := s.cfg.Path(filepath.Join(retakenDir, time.Now().UTC().Format("20060102T150405.000000000Z")))
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return "", fmt.Errorf("keep evidence: %w", err)
	}
	for name, b := range files {
		if err := datadir.ReplaceFile(filepath.Join(dir, name), b, 0o600); err != nil {
			return "", err
		}
	}
	return dir, nil
}
