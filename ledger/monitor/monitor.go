package monitor

import (
	"bytes"
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/gofrs/flock"

	"github.com/creto-systems/creto/internal/durable"
	"github.com/creto-systems/creto/internal/outproxy"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/nhi"
)

// HeadFile is the file of the remembered head in a monitor's directory: the checkpoint note, verbatim, which `creto verify` knows.
const HeadFile = "head.checkpoint"

// AdminsFile has the history of the ledger's admins, as an encoded [verify.RestoreProof].
const AdminsFile = "head.admins"

// lockFile is locked for as long as a monitor is open; its end unlocks it, however it ends.
const lockFile = "lock"

// Bounds.
const (
	maxSources  = 64
	readTimeout = 15 * time.Second // of one look at one node
)

// Config configures a Monitor.
type Config struct {
	Trust   *verify.Trust
	Sources []string     // URL prefixes of nodes' read listeners, such as https://node1.example.org:7402
	Dir     string       // where the head and evidence are kept
	HTTP    *http.Client // optional
	Now     func() time.Time
	Logger  *slog.Logger
}

// ErrInUse says that another monitor has the directory open.
var ErrInUse = errors.New("another monitor uses the directory")

// Monitor remembers a spine's head. It is not safe for concurrent use, and one directory is for one of them, until Close.
type Monitor struct {
	cfg     Config
	lock    *flock.Flock
	sources []*source
	head    *head  // nil before the first
	admins  []byte // the content of AdminsFile, or nil
}

// head is a checkpoint as it was read.
type head struct {
	verify.Checkpoint
	raw  []byte
	note *verify.Note
}

func parseHead(raw []byte) (*head, error) {
	n, err := verify.ParseNote(raw)
	if err != nil {
		return nil, err
	}
	cp, err := verify.ParseCheckpoint(n.Text)
	if err != nil {
		return nil, err
	}
	return &head{cp, raw, n}, nil
}

// ForkError says that two heads contradict one another. File is the evidence.
type ForkError struct {
	File   string // where it lies
	Source string // which node showed the head that contradicts what was seen before
	Err    error  // what `creto verify` says about the file
}

func (e *ForkError) Error() string {
	return fmt.Sprintf("%s shows another history than was seen before: %v; evidence in %s", e.Source, e.Err, e.File)
}

// Unwrap returns what the verification of the evidence said.
func (e *ForkError) Unwrap() error { return e.Err }

// Open reads what was seen before from the directory, which is made if it is not there, and keeps other monitors out of it: one that
// had read an older head would put a newer one back. The error matches ErrInUse if there is another.
func Open(cfg Config) (_ *Monitor, err error) {
	if len(cfg.Sources) == 0 || len(cfg.Sources) > maxSources {
		return nil, fmt.Errorf("open monitor: %d nodes to look at", len(cfg.Sources))
	}
	if cfg.HTTP == nil {
		cfg.HTTP = outproxy.DefaultClient()
	}
	m := &Monitor{cfg: cfg}
	for _, u := range cfg.Sources {
		// The prefix of the spine's own log does as well.
		u = strings.TrimSuffix(strings.TrimSuffix(u, "/"), "/spine")
		m.sources = append(m.sources, &source{u, cfg.HTTP})
	}
	if err := os.MkdirAll(cfg.Dir, 0o700); err != nil {
		return nil, fmt.Errorf("open monitor: %w", err)
	}
	lock := flock.New(filepath.Join(cfg.Dir, lockFile), flock.SetFlag(os.O_RDWR|os.O_CREATE))
	defer func() {
		if err != nil {
			err = errors.Join(err, lock.Close())
		}
	}()
	m.lock = lock
	switch ok, err := lock.TryLock(); {
	case err != nil:
		return nil, fmt.Errorf("open monitor: %w", err)
	case !ok:
		return nil, fmt.Errorf("open monitor: %w: %s", ErrInUse, cfg.Dir)
	}
	if m.admins, err = os.ReadFile(filepath.Join(cfg.Dir, AdminsFile)); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("open monitor: %w", err)
	}
	raw, err := os.ReadFile(filepath.Join(cfg.Dir, HeadFile))
	if errors.Is(err, fs.ErrNotExist) {
		return m, nil
	}
	if err == nil {
		m.head, err = parseHead(raw)
	}
	if err != nil {
		return nil, fmt.Errorf("open monitor: %s: %w", HeadFile, err)
	}
	if err := m.ours(m.head); err != nil {
		return nil, fmt.Errorf("open monitor: %s: %w", HeadFile, err)
	}
	return m, nil
}

// Close lets another monitor have the directory.
func (m *Monitor) Close() error { return m.lock.Close() }

// ours says whether a head is of the spine that the trust file is about.
func (m *Monitor) ours(h *head) error {
	for _, l := range m.cfg.Trust.Logs {
		if _, spine := verify.ClusterOf(l.Key.Name); spine && l.Key.Name == h.Origin {
			return nil
		}
	}
	return fmt.Errorf("%q is not the spine of the trust file", h.Origin)
}

// Seen is what one look has come to.
type Seen struct {
	Size    uint64        // of the remembered head; 0: there is none yet
	Root    nhi.Digest    // of the remembered head
	Grown   bool          // the look has brought a larger one
	Time    time.Time     // of the oldest cosignature of the remembered head that counts
	Sources []SourceState // in the order of Config.Sources

	Restore *verify.Restore // that the look has accepted, or nil
	Kept    string          // then the file with the head from before
}

// SourceState is what a look at one node has come to.
type SourceState struct {
	URL  string
	Size uint64 // what it showed; 0 if nothing
	Err  error  // why that does not count; nil if it does
}

// Check looks at every node once. It returns a *ForkError with the first contradiction, and otherwise what was seen; what is wrong
// with single nodes is in there. Any other error is that of the directory.
func (m *Monitor) Check(ctx context.Context) (*Seen, error) {
	seen := new(Seen)
	before := m.size()
	for _, s := range m.sources {
		state := SourceState{URL: s.url}
		sctx, cancel := context.WithTimeout(ctx, readTimeout)
		size, err := m.look(sctx, s, seen)
		cancel()
		if ctx.Err() != nil {
			return nil, ctx.Err()
		}
		if f, ok := errors.AsType[*ForkError](err); ok {
			return nil, f
		}
		if d, ok := errors.AsType[*diskError](err); ok {
			return nil, d.err
		}
		state.Size, state.Err = size, err
		seen.Sources = append(seen.Sources, state)
	}
	seen.Size = m.size()
	seen.Grown = seen.Size > before || seen.Restore != nil
	if m.head != nil {
		seen.Root = m.head.Root
		if e, err := m.cfg.Trust.Endorse(m.head.note); err == nil {
			seen.Time = time.Unix(e.Oldest(), 0)
		}
	}
	return seen, nil
}

func (m *Monitor) size() uint64 {
	if m.head == nil {
		return 0
	}
	return m.head.Size
}

// diskError is an error of the monitor's own directory.
type diskError struct{ err error }

func (e *diskError) Error() string { return e.err.Error() }

// look reads one node's head and holds it against the remembered one.
func (m *Monitor) look(ctx context.Context, s *source, seen *Seen) (uint64, error) {
	raw, err := s.get(ctx, "/spine/checkpoint", verify.MaxNoteSize)
	if err != nil {
		return 0, err
	}
	h, err := parseHead(raw)
	if err != nil {
		return 0, err
	}
	if err := m.ours(h); err != nil {
		return 0, err
	}
	// The proof is read after the head, so it has every change of admins that the head covers.
	proof, _ := s.get(ctx, "/spine/restore", verify.MaxRestoreProof) // nil after an error, which leaves the saved one
	known := m.known()
	err = m.accept(ctx, s, h)
	if _, disk := errors.AsType[*diskError](err); err != nil && !disk {
		err = m.followRestore(ctx, s, h, proof, err, seen)
	}
	if err == nil && known.ShouldSave(proof) {
		err = m.saveAdmins(proof)
	}
	return h.Size, err
}

// accept checks a node's head against the remembered one and the trust file, and remembers the better one.
func (m *Monitor) accept(ctx context.Context, s *source, h *head) error {
	if m.head != nil {
		// A contradiction is looked for before the quorum is: a head that only the log key has signed is evidence, too.
		if err := m.compare(ctx, s, h); err != nil {
			return err
		}
	}
	e, err := m.cfg.Trust.Endorse(h.note)
	if err != nil || !m.better(h, e) {
		return err
	}
	return m.remember(h)
}

// better says whether an endorsed head is to be remembered: it is larger, or the same and cosigned later, or by more. An empty spine is
// nothing to remember.
func (m *Monitor) better(h *head, e *verify.Endorsement) bool {
	if m.head == nil || h.Size != m.head.Size {
		return h.Size > m.size()
	}
	was, err := m.cfg.Trust.Endorse(m.head.note)
	if err != nil { // the trust file is another one than when it was remembered
		return true
	}
	return e.Oldest() > was.Oldest() || e.Oldest() == was.Oldest() && len(e.Cosigners) > len(was.Cosigners)
}

// compare proves that one of a new and the remembered head is a prefix of the other, or that neither is.
func (m *Monitor) compare(ctx context.Context, s *source, h *head) error {
	switch {
	case h.Size == 0 || m.head.Size == 0:
		return nil // an empty tree is a prefix of every tree; its root was checked
	case h.Size == m.head.Size && h.Root == m.head.Root:
		return nil
	case h.Size == m.head.Size:
		return m.fork(s, m.head, h, nil, nil)
	case h.Size > m.head.Size:
		return m.extends(ctx, s, s.tree(h.Size), m.head, h)
	}
	// The node is behind, or was rolled back; its tiles may end at its head, others' do not.
	var last error
	for _, other := range m.sources {
		if last = m.extends(ctx, s, other.tree(m.head.Size), h, m.head); last == nil {
			return nil
		}
		if _, ok := errors.AsType[*ForkError](last); ok {
			return last
		}
	}
	return fmt.Errorf("compare size %d with the size %d that was seen before: %w", h.Size, m.head.Size, last)
}

// extends proves with the larger head's tiles that the smaller head is a prefix, or that its root is not the one that the larger
// tree had at that size.
func (m *Monitor) extends(ctx context.Context, s *source, t *tree, small, large *head) error {
	path, err := t.consistency(ctx, small.Size)
	if err != nil {
		return err
	}
	if verify.VerifyConsistency(small.Size, large.Size, path, small.Root, large.Root) == nil {
		return nil
	}
	prefix, err := t.root(ctx, small.Size)
	if err != nil {
		return err
	}
	if err := verify.VerifyConsistency(small.Size, large.Size, path, prefix, large.Root); err != nil {
		return fmt.Errorf("%s: its tiles do not fit the head of size %d: %w", t.url, large.Size, err)
	}
	return m.fork(s, small, large, &prefix, path)
}

// fork writes the evidence of two heads that contradict one another, unless it is there already. If nobody can be blamed by the
// trust file, because the signatures of the new head do not hold, it is no evidence, and none is written.
func (m *Monitor) fork(s *source, small, large *head, prefix *nhi.Digest, path []nhi.Digest) error {
	file, err := (&verify.ForkFile{LedgerID: m.cfg.Trust.LedgerID, First: small.raw, Second: large.raw, Prefix: prefix, Path: path}).Encode()
	if err != nil {
		return err
	}
	_, verdict := verify.VerifyForkFile(file, m.cfg.Trust, verify.Options{})
	if f, ok := errors.AsType[*verify.Failure](verdict); !ok || f.ExitCode != verify.ExitConsistency {
		return fmt.Errorf("a head of size %d that contradicts what was seen before, and is no evidence: %w", large.Size, verdict)
	}
	name := filepath.Join(m.cfg.Dir, fmt.Sprintf("fork-%d-%d-%s.creto-proof", small.Size, large.Size, hex.EncodeToString(large.Root[:4])))
	if have, err := os.ReadFile(name); err != nil || !bytes.Equal(have, file) {
		if err := durable.ReplaceAndSync(name, file, durable.Private); err != nil {
			return &diskError{fmt.Errorf("write fork evidence: %w", err)}
		}
	}
	m.cfg.Logger.Error("two histories of the spine", "node", s.url, "evidence", name)
	return &ForkError{File: name, Source: s.url, Err: verdict}
}

// remember keeps a head. A crash leaves the old one or the new one.
func (m *Monitor) remember(h *head) error {
	if err := durable.ReplaceAndSync(filepath.Join(m.cfg.Dir, HeadFile), h.raw, durable.Private); err != nil {
		return &diskError{fmt.Errorf("remember head: %w", err)}
	}
	m.head = h
	return nil
}
