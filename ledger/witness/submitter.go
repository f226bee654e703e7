package witness

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"net/http"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/creto-systems/creto/internal/outproxy"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/nhi"
)

// Defaults and bounds.
const (
	DefaultInterval = 10 * time.Second // between two heads that are submitted
	DefaultRefresh  = 10 * time.Minute // an idle head gets fresh cosignatures
	MinInterval     = 100 * time.Millisecond
	requestTimeout  = 10 * time.Second
	firstBackoff    = time.Second // after a failure; doubled for each further one
	maxBackoff      = 5 * time.Minute
	maxConflicts    = 3 // sizes a witness may name before its answer is taken as a failure
)

// Head is a published checkpoint of the spine.
type Head struct {
	Size uint64
	Root nhi.Digest
	Note []byte // with the log's and the nodes' signatures; nil before anything is published
}

// Spine is what a submitter reads of the cluster. Implementations are safe for concurrent use.
type Spine interface {
	// Leading says whether this node leads and has applied everything that was committed before.
	Leading() bool
	// Sealed returns the size of the spine in this node's ledger.
	Sealed() uint64
	// Root returns the root of the spine at a size this node has applied.
	Root(size uint64) (nhi.Digest, error)
	// Published returns the newest head that the node quorum has signed.
	Published() Head
	// Consistency returns the proof that the spine of size from is a prefix of that of size to; 0 < from < to.
	Consistency(from, to uint64) ([]nhi.Digest, error)
	// Endorse checks the log's and the node quorum's signatures of a checkpoint.
	Endorse(n *verify.Note) error
}

// Config configures a Submitter. The zero value of an optional field means its default.
type Config struct {
	Cluster string
	Policy  *Policy
	Spine   Spine
	Path    string // file of what must survive a restart
	// Share hands a witnessed checkpoint to the other nodes; what it cannot hand over, it is asked to again. Optional.
	Share  func(ctx context.Context, note []byte) error
	HTTP   http.RoundTripper // optional
	Now    func() time.Time
	Logger *slog.Logger

	Interval time.Duration // optional
	Refresh  time.Duration // optional
}

// Submitter has one cluster's spine witnessed. Its methods are safe for concurrent use.
type Submitter struct {
	cfg     Config
	origin  string
	clients []*Client

	mu struct {
		sync.Mutex
		state    state             // as it is on disk
		line     []cosignature     // by witness: its newest cosignature
		trouble  []Trouble         // by witness
		next     []time.Time       // by witness: not asked before
		failed   []int             // by witness: failures in a row
		ahead    map[string]uint64 // by witness's name: a size that this leader's ledger does not have
		shared   uint64            // size that Share has handed over
		cosigned Head              // the newest published head, with the cosignatures there are
		changed  chan struct{}     // closed and replaced when the witnessed head grows
	}
}

// cosignature is one witness's line over a head.
type cosignature struct {
	size uint64
	line verify.NoteSignature
	at   int64 // POSIX seconds
}

// Trouble says how a witness is doing.
type Trouble struct {
	Size     uint64 // what it has cosigned, as far as this node knows
	Failures int    // in a row
	Err      error  // of the last request; nil if it was answered
}

// New reads the file of what was cosigned before. It starts nothing.
func New(cfg Config) (*Submitter, error) {
	if cfg.Interval == 0 {
		cfg.Interval = DefaultInterval
	}
	if cfg.Refresh == 0 {
		cfg.Refresh = DefaultRefresh
	}
	if cfg.HTTP == nil {
		cfg.HTTP = outproxy.Default()
	}
	hc := &http.Client{
		Transport:     cfg.HTTP,
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}
	s := &Submitter{cfg: cfg, origin: verify.SpineOrigin(cfg.Cluster)}
	for _, w := range cfg.Policy.Witnesses {
		s.clients = append(s.clients, &Client{Key: w.Key, URL: w.URL, HTTP: hc})
	}
	n := len(s.clients)
	s.mu.line, s.mu.trouble = make([]cosignature, n), make([]Trouble, n)
	s.mu.next, s.mu.failed = make([]time.Time, n), make([]int, n)
	s.mu.ahead, s.mu.changed = make(map[string]uint64), make(chan struct{})
	if err := s.load(); err != nil {
		return nil, err
	}
	return s, nil
}

// Run submits while this node leads, until ctx ends. An error other than the context's means that the disk failed.
func (s *Submitter) Run(ctx context.Context) error {
	tick := time.NewTicker(s.cfg.Interval)
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-tick.C:
		}
		if !s.cfg.Spine.Leading() {
			continue
		}
		if err := s.round(ctx); err != nil {
			return err
		}
		s.share(ctx)
	}
}

// round submits the newest published head to every witness that is due, side by side. All of a round get the same head: a quorum
// of cosignatures over different sizes is none.
func (s *Submitter) round(ctx context.Context) error {
	head := s.cfg.Spine.Published()
	if head.Size == 0 {
		return nil
	}
	note, err := s.bare(head)
	if err != nil {
		return err
	}
	var g errgroup.Group
	for i := range s.clients {
		if s.due(i, head.Size) {
			g.Go(func() error { return s.submit(ctx, i, head, note) })
		}
	}
	return g.Wait()
}

// bare is the checkpoint with the log's signatures only.
func (s *Submitter) bare(head Head) (*verify.Note, error) {
	n, err := verify.ParseNote(head.Note)
	if err != nil {
		return nil, fmt.Errorf("read published checkpoint: %w", err)
	}
	out := &verify.Note{Text: n.Text}
	for _, l := range n.Signatures {
		if l.Name == s.origin {
			out.Signatures = append(out.Signatures, l)
		}
	}
	return out, nil
}

// due says whether a witness is to be asked about a size now.
func (s *Submitter) due(i int, size uint64) bool {
	now := s.cfg.Now()
	s.mu.Lock()
	defer s.mu.Unlock()
	last := s.mu.line[i]
	switch {
	case now.Before(s.mu.next[i]):
		return false
	case last.size == size && last.line.Blob != nil:
		return now.Sub(time.Unix(last.at, 0)) >= s.cfg.Refresh
	}
	return true
}

// submit asks one witness, and again with the size that it names if that is what it refuses for.
func (s *Submitter) submit(ctx context.Context, i int, head Head, note *verify.Note) error {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	s.mu.Lock()
	old := s.mu.trouble[i].Size
	s.mu.Unlock()
	for range maxConflicts {
		if old > head.Size {
			return s.larger(i, old)
		}
		var path []nhi.Digest
		if old > 0 && old < head.Size {
			var err error
			if path, err = s.cfg.Spine.Consistency(old, head.Size); err != nil {
				return fmt.Errorf("prove the spine to a witness: %w", err)
			}
		}
		line, at, err := s.clients[i].Add(ctx, old, path, note)
		conflict, ok := errors.AsType[*ConflictError](err)
		switch {
		case err == nil:
			return s.answered(i, head, cosignature{head.Size, line, at})
		case !ok || !conflict.Known || conflict.Size == old:
			return s.refused(ctx, i, err)
		}
		old = conflict.Size
	}
	return s.refused(ctx, i, fmt.Errorf("%w: it names another size each time", ErrAnswer))
}

// larger is a witness that has cosigned more than is published here. That is fine as long as this ledger holds it: another node
// was first. If it does not, the ledger that the witness has seen is not this one any more.
func (s *Submitter) larger(i int, size uint64) error {
	sealed := s.cfg.Spine.Sealed()
	w := s.cfg.Policy.Witnesses[i]
	s.mu.Lock()
	defer s.mu.Unlock()
	s.mu.failed[i], s.mu.trouble[i].Failures = 0, 0
	s.mu.trouble[i].Err = nil
	if size <= sealed {
		s.mu.trouble[i].Size = size
		return s.aheadLocked(w.Name, 0)
	}
	// The size is not kept as the witness's: it is asked again with what this ledger has, and may say otherwise.
	err := fmt.Errorf("witness %s has cosigned size %d of the spine, and the ledger of this leader has %d", w.Name, size, sealed)
	s.mu.trouble[i].Size, s.mu.trouble[i].Err = min(s.mu.trouble[i].Size, sealed), err
	if s.mu.ahead[w.Name] == 0 {
		s.cfg.Logger.Error("the ledger was rolled back, or is not the one that was witnessed: nothing is sealed or signed any more", "err", err)
	}
	return s.aheadLocked(w.Name, size)
}

// refused puts a witness off, the longer the more often in a row.
func (s *Submitter) refused(ctx context.Context, i int, err error) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	wait := min(firstBackoff<<min(s.mu.failed[i], 12), maxBackoff)
	s.mu.failed[i]++
	// Nodes and clusters that failed together do not come back together.
	wait += rand.N(wait/4 + 1)
	if r, ok := errors.AsType[*RefusedError](err); ok {
		wait = max(wait, r.RetryAfter)
	}
	s.mu.next[i] = s.cfg.Now().Add(wait)
	s.mu.trouble[i].Failures, s.mu.trouble[i].Err = s.mu.failed[i], err
	level := slog.LevelInfo
	if s.mu.failed[i] == 1 {
		level = slog.LevelWarn
	}
	s.cfg.Logger.Log(ctx, level, "not witnessed", "witness", s.cfg.Policy.Witnesses[i].Name, "err", err, "again", wait)
	return nil
}

// answered keeps a cosignature and puts it to the others over the same head.
func (s *Submitter) answered(i int, head Head, c cosignature) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.mu.line[i] = c
	s.mu.failed[i], s.mu.next[i] = 0, time.Time{}
	s.mu.trouble[i] = Trouble{Size: c.size}
	if err := s.aheadLocked(s.cfg.Policy.Witnesses[i].Name, 0); err != nil {
		return err
	}
	return s.assembleLocked(head)
}

// assembleLocked makes the note of a head with every cosignature over it, and takes it as witnessed if they are enough.
func (s *Submitter) assembleLocked(head Head) error {
	n, err := verify.ParseNote(head.Note)
	if err != nil {
		return fmt.Errorf("read published checkpoint: %w", err)
	}
	have := make(map[string]bool)
	for i, c := range s.mu.line {
		if c.size == head.Size && c.line.Blob != nil {
			n.Signatures = append(n.Signatures, c.line)
			have[s.cfg.Policy.Witnesses[i].Name] = true
		}
	}
	full := Head{head.Size, head.Root, n.Marshal()}
	if head.Size >= s.mu.cosigned.Size {
		s.mu.cosigned = full
	}
	if !s.cfg.Policy.quorum(have) || head.Size < s.mu.state.Size {
		return s.saveLocked()
	}
	return s.witnessedLocked(full)
}

func (s *Submitter) witnessedLocked(h Head) error {
	grown := h.Size > s.mu.state.Size
	s.mu.state.Size, s.mu.state.Root, s.mu.state.Note = h.Size, h.Root, h.Note
	if err := s.saveLocked(); err != nil {
		return err
	}
	if grown {
		close(s.mu.changed)
		s.mu.changed = make(chan struct{})
	}
	return nil
}

// share hands the witnessed head to the other nodes until all have it.
func (s *Submitter) share(ctx context.Context) {
	s.mu.Lock()
	h, done := s.mu.state, s.mu.shared
	s.mu.Unlock()
	if s.cfg.Share == nil || h.Size <= done {
		return
	}
	if err := s.cfg.Share(ctx, h.Note); err != nil {
		s.cfg.Logger.Debug("witnessed checkpoint not handed over", "err", err)
		return
	}
	s.mu.Lock()
	s.mu.shared = max(s.mu.shared, h.Size)
	s.mu.Unlock()
}

// ErrNotWitnessed is what a checkpoint of another node that is not taken as witnessed matches with errors.Is.
var ErrNotWitnessed = errors.New("checkpoint is not witnessed")

// Receive takes a witnessed checkpoint from another node: it must be one of this ledger, signed by the node quorum, and
// cosigned by the witnesses that this node's own policy wants. The error matches ErrNotWitnessed, or is that of the ledger or
// the disk.
func (s *Submitter) Receive(raw []byte) error {
	n, err := verify.ParseNote(raw)
	if err != nil {
		return fmt.Errorf("%w: %w", ErrNotWitnessed, err)
	}
	cp, err := verify.ParseCheckpoint(n.Text)
	if err != nil {
		return fmt.Errorf("%w: %w", ErrNotWitnessed, err)
	}
	if cp.Origin != s.origin || cp.Size == 0 || cp.Size > s.cfg.Spine.Sealed() {
		return fmt.Errorf("%w: size %d of %q", ErrNotWitnessed, cp.Size, cp.Origin)
	}
	root, err := s.cfg.Spine.Root(cp.Size)
	if err != nil {
		return err
	}
	if root != cp.Root {
		return fmt.Errorf("%w: another root at size %d", ErrNotWitnessed, cp.Size)
	}
	if err := s.cfg.Spine.Endorse(n); err != nil {
		return fmt.Errorf("%w: %w", ErrNotWitnessed, err)
	}
	have := make(map[string]bool)
	lines := make([]cosignature, len(s.clients))
	for _, l := range n.Signatures {
		for i, c := range s.clients {
			if !c.Key.Matches(l) || lines[i].line.Blob != nil {
				continue
			}
			at, err := c.Key.Verify(n.Text, l)
			if err != nil {
				return fmt.Errorf("%w: %w", ErrNotWitnessed, err)
			}
			lines[i] = cosignature{cp.Size, l, at}
			have[s.cfg.Policy.Witnesses[i].Name] = true
		}
	}
	if !s.cfg.Policy.quorum(have) {
		return fmt.Errorf("%w: %d cosignatures that this node's policy knows", ErrNotWitnessed, len(have))
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	for i, c := range lines {
		if c.line.Blob != nil && c.size >= s.mu.line[i].size {
			s.mu.line[i], s.mu.trouble[i] = c, Trouble{Size: c.size}
		}
	}
	if cp.Size < s.mu.state.Size {
		return nil
	}
	h := Head{cp.Size, cp.Root, raw}
	if cp.Size >= s.mu.cosigned.Size {
		s.mu.cosigned = h
	}
	return s.witnessedLocked(h)
}
