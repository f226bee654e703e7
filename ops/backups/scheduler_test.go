package backups

import (
	"bytes"
	"context"
	"errors"
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/iotest"
	"testing/synctest"
	"time"

	"github.com/creto-systems/creto/ledger/backup"
	"github.com/creto-systems/creto/ledger/ledgertest"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/nhi"
)

// fakeNode serves real backups of a small ledger, and injects faults.
type fakeNode struct {
	id    nhi.ID
	files map[backup.Content][]byte
	trust *verify.Trust

	mu       sync.Mutex
	open     func(content backup.Content, file []byte) (io.Reader, error) // nil: no fault
	space    func() error                                                 // nil: enough space
	lifetime time.Duration
	ahead    time.Duration // of the clock, from the ledger's time
}

func (n *fakeNode) LedgerTime() (time.Time, error) { return time.Now().Add(-n.ahead), nil }

func TestClockThatJumpsAheadExpiresNoKeyrings(t *testing.T) {
	if got := time.Until(expiryTime(&fakeNode{ahead: 40 * day})); got > -39*day {
		t.Errorf("keyrings expire as of %s from now, want 39 days earlier", got)
	}
}

func newFakeNode(t *testing.T) *fakeNode {
	f := ledgertest.New(t)
	f.Seal()
	n := &fakeNode{id: f.Node.ID, files: map[backup.Content][]byte{}, trust: f.Trust(), lifetime: 35 * day}
	n.trust.Receipts = []verify.TrustReceiptKey{{Node: f.Node.ID, Key: f.Node.Key.Public().ID()}}
	for _, content := range []backup.Content{backup.State, backup.Keyring} {
		var b bytes.Buffer
		snap := f.Read()
		_, err := backup.Write(snap, &b, backup.Options{Content: content, Node: f.Node.ID, Signer: f.Node.Key, Checkpoint: f.Anchor().Note})
		if err := errors.Join(err, snap.Close()); err != nil {
			t.Fatal(err)
		}
		n.files[content] = b.Bytes()
	}
	return n
}

func (n *fakeNode) change(f func()) {
	n.mu.Lock()
	defer n.mu.Unlock()
	f()
}

func (n *fakeNode) Ready() <-chan struct{} {
	ready := make(chan struct{})
	close(ready)
	return ready
}

func (n *fakeNode) Open(_ context.Context, content backup.Content) (io.ReadCloser, error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.open == nil {
		return io.NopCloser(bytes.NewReader(n.files[content])), nil
	}
	r, err := n.open(content, bytes.Clone(n.files[content]))
	return io.NopCloser(r), err
}

func (n *fakeNode) Trust() (*verify.Trust, error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.trust, nil
}

func (n *fakeNode) KeyringLifetime() (time.Duration, error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.lifetime, nil
}

func (n *fakeNode) checkSpace(string) error {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.space == nil {
		return nil
	}
	return n.space()
}

func (n *fakeNode) config(t *testing.T) Config {
	return Config{
		Dir: t.TempDir(), KeyringDir: t.TempDir(), Every: time.Hour, Keep: 2,
		Node: n.id, Source: n, CheckSpace: n.checkSpace, Logger: slog.New(slog.DiscardHandler),
	}
}

// start runs a scheduler until it is idle. It must be called in a synctest bubble.
func start(t *testing.T, cfg Config) (s *Scheduler, stop func()) {
	s = New(cfg)
	ctx, cancel := context.WithCancel(t.Context())
	var wg sync.WaitGroup
	wg.Go(func() { _ = s.Run(ctx) })
	stop = func() { cancel(); wg.Wait() }
	t.Cleanup(stop)
	synctest.Wait()
	return s, stop
}

func advance(d time.Duration) {
	time.Sleep(d)
	synctest.Wait()
}

// wantFiles requires that the directory of files holds exactly these backups and other names.
func wantFiles(t *testing.T, files series, times []time.Time, others ...string) {
	t.Helper()
	want := slices.Clone(others)
	for _, at := range times {
		want = append(want, filepath.Base(files.path(at)))
	}
	slices.Sort(want)
	entries, err := os.ReadDir(files.dir)
	var got []string
	for _, e := range entries {
		got = append(got, e.Name())
	}
	if err != nil || !slices.Equal(got, want) {
		t.Fatalf("got files %q, %v; want %q", got, err, want)
	}
}

func wantBackups(t *testing.T, s *Scheduler, times ...time.Time) {
	t.Helper()
	for _, files := range s.all {
		wantFiles(t, files, times)
	}
}

func touch(t *testing.T, path string) {
	t.Helper()
	if err := os.WriteFile(path, []byte("x"), 0o600); err != nil {
		t.Fatal(err)
	}
}

func TestScheduleAndRestart(t *testing.T) {
	n := newFakeNode(t)
	synctest.Test(t, func(t *testing.T) {
		cfg, t0 := n.config(t), time.Now()
		s, stop := start(t, cfg)
		wantBackups(t, s, t0)
		advance(150 * time.Minute)
		second, third := t0.Add(time.Hour), t0.Add(2*time.Hour)
		wantBackups(t, s, second, third)

		// A restart keeps the schedule and removes what a crash left.
		stop()
		touch(t, s.states.partial())
		touch(t, s.keyrings.partial())
		s, stop = start(t, cfg)
		wantBackups(t, s, second, third)
		if st := s.Status(); !st.Last.Equal(third) || st.File != s.states.path(third) || st.Bytes != int64(len(n.files[backup.State])) {
			t.Errorf("got status %+v, want the backup of %v", st, third)
		}

		// After a long stop, the node takes a backup at once.
		stop()
		advance(5 * time.Hour)
		s, _ = start(t, cfg)
		wantBackups(t, s, third, time.Now())
	})
}

func TestPruneDeletesOnlyOwnFiles(t *testing.T) {
	n := newFakeNode(t)
	synctest.Test(t, func(t *testing.T) {
		cfg, old := n.config(t), time.Now().Add(-3*time.Hour)
		cfg.Keep = 1
		own := series{cfg.Dir, n.id, stateSuffix}
		name := filepath.Base(own.path(old))
		others := []string{"monday.creto-backup", name + ".keep", "copy-" + name, "19990101T000000Z", filepath.Base(series{node: nhi.ID{9}, suffix: stateSuffix}.path(old))}
		for _, other := range append(others, name) {
			touch(t, filepath.Join(cfg.Dir, other))
		}
		directory := own.path(old.Add(-time.Hour))
		if err := os.Mkdir(directory, 0o700); err != nil {
			t.Fatal(err)
		}
		// A file from a clock that ran ahead neither counts as recent nor displaces the new backup.
		touch(t, own.path(old.Add(100*day)))
		start(t, cfg)
		wantFiles(t, own, []time.Time{time.Now()}, append(others, filepath.Base(directory))...)
	})
}

func TestNodeWithoutAVoteWaits(t *testing.T) {
	n := newFakeNode(t)
	synctest.Test(t, func(t *testing.T) {
		n.open = func(backup.Content, []byte) (io.Reader, error) { return nil, ErrNoVote }
		s, _ := start(t, n.config(t))
		if advance(time.Minute); s.Status() != (Status{}) {
			t.Fatalf("got %+v, want no backup and no failure", s.Status())
		}
		n.change(func() { n.open = nil })
		if advance(2 * firstRetry); s.Status().Last.IsZero() {
			t.Fatal("got no backup right after the promotion")
		}
	})
}

func TestFailedBackupKeepsOlderOnes(t *testing.T) {
	n := newFakeNode(t)
	trust := n.trust
	corrupt := func(which backup.Content) func() {
		return func() {
			n.open = func(content backup.Content, file []byte) (io.Reader, error) {
				if content == which {
					file[len(file)/2] ^= 1
				}
				return bytes.NewReader(file), nil
			}
		}
	}
	for _, tt := range []struct {
		name, want string
		fault      func()
	}{
		{"corrupt state", "verify the state file", corrupt(backup.State)},
		{"corrupt keyring", "verify the keyring file", corrupt(backup.Keyring)},
		{"untrusted signer", "not in the trust file", func() { other := *trust; other.Receipts = nil; n.trust = &other }},
		{"full directory", "is full", func() { n.space = func() error { return errors.New("is full") } }},
		{"stream breaks", "disk error", func() {
			n.open = func(_ backup.Content, file []byte) (io.Reader, error) {
				return io.MultiReader(bytes.NewReader(file[:100]), iotest.ErrReader(errors.New("disk error"))), nil
			}
		}},
	} {
		t.Run(tt.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				cfg, t0 := n.config(t), time.Now()
				cfg.Keep = 1
				s, _ := start(t, cfg)
				n.change(tt.fault)
				advance(time.Hour + 2*firstRetry)
				wantBackups(t, s, t0)
				if st := s.Status(); st.Err == nil || !strings.Contains(st.Err.Error(), tt.want) || st.Failures != 2 || !st.Last.Equal(t0) {
					t.Errorf("got status %+v, want two failures with %q", st, tt.want)
				}
				n.change(func() { n.open, n.space, n.trust = nil, nil, trust })
				advance(time.Minute)
				if st := s.Status(); st.Err != nil || !st.Last.After(t0) {
					t.Errorf("after the fault: got status %+v, want a new backup", st)
				}
				wantBackups(t, s, s.Status().Last)
			})
		})
	}
}

func TestMissingDirectory(t *testing.T) {
	n := newFakeNode(t)
	synctest.Test(t, func(t *testing.T) {
		cfg := n.config(t)
		cfg.KeyringDir = filepath.Join(cfg.KeyringDir, "unmounted")
		s, _ := start(t, cfg)
		if err := s.Status().Err; err == nil || !strings.Contains(err.Error(), "unmounted does not exist") {
			t.Errorf("got %v, want the missing directory", err)
		}
		wantFiles(t, s.states, nil)
		if err := os.Mkdir(cfg.KeyringDir, 0o700); err != nil {
			t.Fatal(err)
		}
		advance(firstRetry)
		wantBackups(t, s, time.Now())
	})
}

func TestKeyringsExpireByTheErasureDeadline(t *testing.T) {
	n := newFakeNode(t)
	n.lifetime = day
	synctest.Test(t, func(t *testing.T) {
		cfg, t0 := n.config(t), time.Now()
		cfg.Every, cfg.Keep = 7*day, 10
		manual := filepath.Join(cfg.KeyringDir, "monday.creto-keyring")
		touch(t, manual)
		if err := os.Chtimes(manual, t0, t0); err != nil {
			t.Fatal(err)
		}
		s, _ := start(t, cfg)

		// The interval shrinks, so that a keyring remains when the first one expires.
		advance(day - time.Second)
		second := t0.Add(day / 2)
		wantFiles(t, s.keyrings, []time.Time{second}, "monday.creto-keyring")

		// The deadline also applies to the last keyring while backups fail. State files stay.
		n.change(func() {
			n.open = func(backup.Content, []byte) (io.Reader, error) { return nil, errors.New("no leader") }
		})
		advance(day / 2)
		wantFiles(t, s.keyrings, nil, "monday.creto-keyring")
		wantFiles(t, s.states, []time.Time{t0, second})
		if got := s.Status().OverdueKeyrings; got != 1 {
			t.Errorf("got %d overdue keyrings, want the one that the node did not write", got)
		}
	})
}

func TestRunReturnsWhileIOHangs(t *testing.T) {
	n := newFakeNode(t)
	synctest.Test(t, func(t *testing.T) {
		cfg, release := n.config(t), make(chan struct{})
		cfg.CheckSpace = func(string) error { <-release; return errors.New("timed out") }
		s, stop := start(t, cfg)
		stop() // a deadlock fails the test
		close(release)
		synctest.Wait()
		wantBackups(t, s)
	})
}
