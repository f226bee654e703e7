// Package backups writes backups on a schedule, verifies them and deletes old ones. A [Scheduler]
// writes one node's backups to directories, and a [Remote] writes the cluster's to a bucket.
//
// What was written is the only state, and its names say whether it was verified. Failures are
// reported and retried; they never stop the node.
package backups

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"sync"
	"time"

	"github.com/creto-systems/creto/internal/ctxtime"
	"github.com/creto-systems/creto/ledger/backup"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/nhi"
)

const (
	checkInterval = time.Minute
	firstRetry    = time.Second
	maxRetry      = 15 * time.Minute
	// expiryMargin is how long before the erasure deadline a keyring is deleted.
	expiryMargin = time.Hour
	// stopGrace is how long Run waits for file operations after its context ends.
	stopGrace = 3 * time.Second
)

// ErrNoVote is the error of [Source.Open] on a node that has never been a voter. No trust file could
// verify its backups, so they start after its promotion.
var ErrNoVote = errors.New("this node has never been a voter")

// Source is the node that is backed up.
type Source interface {
	// Ready is closed once the node has joined a working cluster.
	Ready() <-chan struct{}
	// Open streams a backup with everything that the cluster has committed. A node that lags must
	// fail instead, or it would keep copying keys that have been erased. The stream must release
	// the node's state when ctx ends, even if nobody reads or closes it.
	Open(ctx context.Context, content backup.Content) (io.ReadCloser, error)
	// Trust returns the keys that a backup is verified against.
	Trust() (*verify.Trust, error)
	// KeyringLifetime returns how long the retention terms allow a keyring to be kept.
	KeyringLifetime() (time.Duration, error)
	// LedgerTime returns the time of the last event, on which a majority of the clocks has agreed.
	LedgerTime() (time.Time, error)
}

// expiryTime returns the time by which keyrings expire. A clock that jumps ahead cannot move it more than
// a day beyond the ledger's time.
func expiryTime(source Source) time.Time {
	now := time.Now()
	if at, err := source.LedgerTime(); err == nil && at.Add(day).Before(now) {
		return at.Add(day)
	}
	return now
}

// Config configures a [Scheduler]. KeyringDir, DataDir and LowOnSpace are optional.
type Config struct {
	Dir, KeyringDir string
	DataDir         string // of the node
	// If Every is 0, the scheduler takes no backups. It deletes those of an earlier schedule with
	// their keyrings, or sooner to leave room.
	Every  time.Duration
	Keep   int
	Node   nhi.ID
	Source Source
	// LowOnSpace reports whether the ledger needs the room of the backups on its disk.
	LowOnSpace func() bool
	HasRemote  bool // the cluster also has remote backups
	// CheckSpace returns an error if nothing more may be written to dir.
	CheckSpace func(dir string) error
	Logger     *slog.Logger
}

// Status describes a node's backups.
type Status struct {
	Last            time.Time // of the newest verified backup; zero if there is none
	File            string    // its state file
	Bytes           int64     // size of File
	Err             error     // of the last attempt
	Failures        uint64    // attempts that failed since the start
	OverdueKeyrings int       // files in KeyringDir that are older than the retention terms allow
	OnDataDisk      bool      // File shares a file system with the node's data
	Evicted         time.Time // when a backup was last deleted to leave room for the ledger
}

// Scheduler takes the backups of one node.
type Scheduler struct {
	cfg              Config
	states, keyrings series
	all              []series // states, then keyrings if they are backed up

	evicting sync.Mutex

	mu     sync.Mutex
	status Status // guarded by mu
}

// New returns a scheduler. It does not touch the directories before Run.
func New(cfg Config) *Scheduler {
	s := &Scheduler{
		cfg: cfg, states: series{cfg.Dir, cfg.Node, stateSuffix}, keyrings: series{cfg.KeyringDir, cfg.Node, keyringSuffix},
	}
	s.all = []series{s.states}
	if cfg.KeyringDir != "" {
		s.all = append(s.all, s.keyrings)
	}
	return s
}

// Status returns the current status. It does no I/O.
func (s *Scheduler) Status() Status {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.status
}

func (s *Scheduler) update(change func(*Status)) {
	s.mu.Lock()
	defer s.mu.Unlock()
	change(&s.status)
}

// Run takes backups until ctx ends. It returns even if a directory hangs, as a network mount can.
func (s *Scheduler) Run(ctx context.Context) error {
	var loops sync.WaitGroup
	if s.cfg.Every > 0 {
		loops.Go(func() { s.schedule(ctx) })
	} else {
		loops.Go(func() { _ = s.removePartials() })
	}
	loops.Go(func() { s.watchSpace(ctx) })
	if s.cfg.KeyringDir != "" {
		loops.Go(func() { s.expireKeyrings(ctx) })
	}
	return awaitStop(ctx, &loops, s.cfg.Logger, s.cfg.Dir)
}

// awaitStop waits for ctx to end, and then up to stopGrace for the loops.
func awaitStop(ctx context.Context, loops *sync.WaitGroup, log *slog.Logger, dir string) error {
	done := make(chan struct{})
	go func() {
		loops.Wait()
		close(done)
	}()
	<-ctx.Done()
	select {
	case <-done:
	case <-time.After(stopGrace):
		log.Warn("backup directory does not respond; stopping without it", "dir", dir)
	}
	return ctx.Err()
}

func (s *Scheduler) schedule(ctx context.Context) {
	last := s.resume()
	select {
	case <-ctx.Done():
		return
	case <-s.cfg.Source.Ready():
	}
	for retry := firstRetry; ctx.Err() == nil; {
		// A negative age means that the clock was set back.
		if age, every := time.Since(last), s.interval(); age >= 0 && age < every {
			_ = ctxtime.Sleep(ctx, min(every-age, checkInterval))
			continue
		}
		at := time.Now().Truncate(time.Second)
		switch err := s.attempt(ctx, at); {
		case err == nil:
			last, retry = at, firstRetry
			continue
		case errors.Is(err, ErrNoVote):
			retry = firstRetry
		}
		_ = ctxtime.Sleep(ctx, retry)
		retry = min(2*retry, maxRetry, s.cfg.Every)
	}
}

// resume cleans up after a crash and returns the time of the newest complete backup. It ignores
// errors, because the first attempt reports them.
func (s *Scheduler) resume() time.Time {
	_ = s.removePartials()
	at, file, _ := Newest(s.cfg.Dir, s.cfg.Node)
	info, err := os.Stat(file)
	if err != nil {
		return time.Time{}
	}
	s.observe(at, info.Size())
	if s.cfg.KeyringDir != "" {
		if _, err := os.Stat(s.keyrings.path(at)); err != nil {
			return time.Time{}
		}
	}
	return at
}

// observe records the newest backup. It looks at the file system here, because Status must not
// block on a directory that hangs.
func (s *Scheduler) observe(at time.Time, size int64) {
	onDataDisk := SameFileSystem(s.cfg.Dir, s.cfg.DataDir)
	s.evicting.Lock()
	defer s.evicting.Unlock()
	if _, err := os.Stat(s.states.path(at)); err != nil && !s.Status().Evicted.Before(at) { // evicted already
		return
	}
	s.update(func(st *Status) { st.Last, st.File, st.Bytes, st.OnDataDisk = at, s.states.path(at), size, onDataDisk })
}

// interval is Every, shortened if necessary so that the newest keyring never expires.
func (s *Scheduler) interval() time.Duration {
	if s.cfg.KeyringDir != "" {
		if lifetime, err := s.cfg.Source.KeyringLifetime(); err == nil {
			return min(s.cfg.Every, lifetime/2)
		}
	}
	return s.cfg.Every
}

// attempt takes a backup, deletes old ones, and returns why no backup was written.
func (s *Scheduler) attempt(ctx context.Context, at time.Time) error {
	size, writeErr := s.write(ctx, at)
	written, err := writeErr == nil, writeErr
	if !written && (ctx.Err() != nil || errors.Is(err, ErrNoVote)) {
		return err
	}
	if written {
		s.cfg.Logger.InfoContext(ctx, "backup written and verified", "file", s.states.path(at), "bytes", size)
		if err = s.prune(at); err != nil {
			err = fmt.Errorf("delete old backups: %w", err)
		}
	}
	if err != nil {
		s.cfg.Logger.ErrorContext(ctx, "scheduled backup failed", "err", err)
	}
	s.update(func(st *Status) {
		if st.Err = err; err != nil {
			st.Failures++
		}
	})
	if written {
		s.observe(at, size)
	}
	return writeErr
}

// expireKeyrings deletes the node's keyrings by the erasure deadline, even if no newer backup has
// succeeded. It runs apart from the schedule, so that a slow backup cannot delay it.
func (s *Scheduler) expireKeyrings(ctx context.Context) {
	for ; ctx.Err() == nil; _ = ctxtime.Sleep(ctx, checkInterval) {
		lifetime, err := s.cfg.Source.KeyringLifetime()
		if err != nil { // the node has no ledger yet
			continue
		}
		cutoff := time.Now().Add(-lifetime)
		expired := expiryTime(s.cfg.Source).Add(expiryMargin - lifetime).After
		if s.cfg.Every == 0 {
			_ = s.states.removeIf(expired) // unlike a keyring, a state file may stay
		}
		err = s.keyrings.removeIf(expired)
		if err != nil && !errors.Is(err, os.ErrNotExist) {
			s.cfg.Logger.ErrorContext(ctx, "expired keyring was not deleted", "err", err)
		}
		overdue := countOldKeyrings(s.cfg.KeyringDir, cutoff)
		s.update(func(st *Status) { st.OverdueKeyrings = overdue })
	}
}
