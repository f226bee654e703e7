package sim

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/creto-systems/creto/internal/bucket"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/backup"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/ops/backups"
	"github.com/creto-systems/creto/test/internal/expect"
	"github.com/creto-systems/creto/test/invariants"
	"github.com/creto-systems/creto/test/lane"
)

const backupSteps = 8

// TestBackupChain restores the continuous backups after each fault of the cluster and of the bucket.
func TestBackupChain(t *testing.T) {
	lane.Volume(t)
	from, to := seeds(t)
	if os.Getenv("CRETO_SIM_SEEDS") == "" {
		to = 2
	}
	for seed := from; seed <= to; seed++ {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			t.Parallel()
			c := &chainRun{dir: t.TempDir(), scratch: t.TempDir(), damaged: map[string]bool{}}
			objects, err := bucket.Open(c.url())
			expect.NoError(t, err)
			c.bucket = &faultyBucket{Bucket: objects, random: rand.New(rand.NewPCG(seed, 5))}
			out := Run(t, Options{
				Seed: seed, Clients: 1, Think: 8 * time.Second, Calls: seed%2 == 0, Script: c.play, Trace: options(seed).Trace,
				service: func(ctx context.Context, p *process) { runBackups(ctx, p, c.bucket) },
			})
			t.Logf("%v; %d restores, %d with a loss, %d commands replayed", out, c.restores, c.losses, c.replayed)
			if out.Err() != nil {
				t.Fatalf("%v\n%s", out.Err(), out.Trace)
			}
			if c.losses == 0 || c.replayed == 0 {
				t.Error("no restore lost anything, or none replayed a command")
			}
		})
	}
}

// chainRun is the script of one seed.
type chainRun struct {
	dir, scratch string
	bucket       *faultyBucket
	damaged      map[string]bool // paths
	commits      []commitMark

	restores, losses int
	replayed         uint64
}

// commitMark says that an index was committed before a time.
type commitMark struct {
	index uint64
	at    time.Time
}

func (c *chainRun) url() string { return "file:///" + strings.TrimPrefix(filepath.ToSlash(c.dir), "/") }

func (c *chainRun) mark(w *world) uint64 {
	log := w.record.log()
	c.commits = append(c.commits, commitMark{log[len(log)-1].Index, time.Now()})
	return log[len(log)-1].Index
}

func (c *chainRun) play(w *world) {
	w.pass(backups.LogInterval + 5*time.Second)
	nodeFaults := slices.DeleteFunc(slices.Clone(faults), func(f fault) bool {
		row, _, _ := strings.Cut(f.name, " ")
		return !slices.Contains([]string{"F1", "F2", "F9", "F10"}, row)
	})
	for range backupSteps {
		c.bucket.set([]int{0, 0, 20, 100}[w.random.IntN(4)], []time.Duration{0, time.Second, 8 * time.Second}[w.random.IntN(3)])
		w.pass(w.upTo(5 * time.Second))
		nodeFaults[w.random.IntN(len(nodeFaults))].do(w)
		w.pass(w.upTo(10 * time.Second))
		w.links.heal()
		for _, m := range w.nodes() {
			w.boot(m)
		}
		w.pass(w.upTo(15 * time.Second))
		index := c.mark(w)
		switch files := c.files(w, ""); w.random.IntN(4) {
		case 0:
			w.victim().truncated.Store(index)
		case 1:
			c.spoil(w, files[w.random.IntN(len(files))], false)
		case 2:
			c.spoil(w, c.files(w, ".creto-log")[len(c.files(w, ".creto-log"))-1], true)
		}
		if index, _ := c.restore(w); index == 0 { // the only base was spoiled
			c.bucket.set(0, 0)
			w.pass(backups.LogInterval + 20*time.Second)
			c.restore(w)
		}
		if w.broken() {
			return
		}
	}

	// The leader repairs a missing object, but does not read old ones again. An operator deletes those.
	c.bucket.set(0, 0)
	w.heal("before the last restores", latest)
	for path := range c.damaged {
		_ = os.Remove(path) // retention may have been first
	}
	w.pass(backups.LogInterval + 10*time.Second)
	committed := c.mark(w)
	w.pass(backups.LogInterval + time.Second)
	if index, loss := c.restore(w); index < committed || loss {
		w.found("backup", "restore", "it ends at %d (loss: %t), but %d was committed a minute ago", index, loss, committed)
	}
	logs := c.files(w, ".creto-log")
	c.spoil(w, logs[len(logs)-1], true)
	c.restore(w)
}

// files returns the paths of the objects with a suffix, sorted.
func (c *chainRun) files(w *world, suffix string) (paths []string) {
	objects, err := c.bucket.Bucket.List(w.ctx, "")
	expect.NoError(w.t, err)
	for _, o := range objects {
		if strings.HasSuffix(o.Name, suffix) {
			paths = append(paths, filepath.Join(c.dir, o.Name))
		}
	}
	return paths
}

// spoil deletes an object, or changes a bit of it.
func (c *chainRun) spoil(w *world, path string, change bool) {
	w.trace("object %s is lost, or changed: %t", filepath.Base(path), change)
	data, _ := os.ReadFile(path) // retention may have been first
	_ = os.Remove(path)
	if change && len(data) > 0 {
		data[w.random.IntN(len(data))] ^= 1
		expect.NoError(w.t, os.WriteFile(path, data, 0o600))
		c.damaged[path] = true
	}
}

// restore restores a copy of the bucket, and compares the result with the record of the run.
func (c *chainRun) restore(w *world) (index uint64, loss bool) {
	dir, err := os.MkdirTemp(c.scratch, "")
	expect.NoError(w.t, err)
	defer os.RemoveAll(dir)
	frozen := chainRun{dir: filepath.Join(dir, "bucket")}
	var logEnd, newestBase uint64
	for _, path := range c.files(w, "") {
		to := filepath.Join(frozen.dir, strings.TrimPrefix(path, c.dir))
		expect.NoError(w.t, os.MkdirAll(filepath.Dir(to), 0o700))
		var first, last uint64
		if err := os.Link(path, to); err == nil && strings.HasSuffix(path, ".creto-log") {
			_, _ = fmt.Sscanf(filepath.Base(path), "%d-%d-", &first, &last)
		}
		var base uint64
		_, _ = fmt.Sscanf(filepath.Ext(path), ".log-after-%d", &base)
		logEnd, newestBase = max(logEnd, last), max(newestBase, base)
	}
	d, err := backups.FetchNewest(w.ctx, frozen.url(), backups.FetchConfig{Ledger: w.base.ledger, Dir: dir, Warn: func(text string) { w.trace("%s", text) }})
	if errors.Is(err, backups.ErrNoBackup) || errors.Is(err, fs.ErrNotExist) {
		w.trace("no restore: %v", err)
		return 0, true
	}
	expect.NoError(w.t, err)
	r, err := d.Replay(w.ctx, smallLedger, new(verify.Trust))
	expect.NoError(w.t, err)
	data, err := os.ReadFile(r.State)
	expect.NoError(w.t, err)
	got, err := backup.Read(bytes.NewReader(data), nil)
	expect.NoError(w.t, err)
	w.trace("restored index %d of %d with %d commands. %s", got.Index, logEnd, r.Commands, r.Loss)

	if want := backupAt(w, got.Index); got.StateHash != want.StateHash || got.Manifest.Content != want.Manifest.Content {
		w.found("backup", "restore", "its rows are not those of the ledger at index %d", got.Index)
	}
	if r.Loss == "" && got.Index < logEnd || r.Loss != "" && got.Index >= max(logEnd, newestBase) {
		w.found("backup", "restore", "it ends at %d, the log at %d, and it reports the loss %q", got.Index, logEnd, r.Loss)
	}
	for _, m := range c.commits {
		if m.index > got.Index && m.at.UnixNano() < got.Created {
			w.found("backup", "restore", "it ends at %d and claims a time after the commit of %d", got.Index, m.index)
		}
	}
	if c.restores, c.replayed = c.restores+1, c.replayed+r.Commands; r.Loss != "" {
		c.losses++
	}
	return got.Index, r.Loss != ""
}

func smallLedger(dir string) ledger.Config {
	cfg := invariants.LedgerConfig(dir)
	cfg.MemTableSize, cfg.CacheBytes = 1<<20, 1<<20
	return cfg
}

// backupAt applies the recorded commands through an index to an empty ledger, and backs it up.
func backupAt(w *world, index uint64) *backup.Backup {
	cfg := smallLedger("state")
	cfg.FS = vfs.NewMem()
	log, err := ledger.Open(cfg)
	expect.NoError(w.t, err)
	defer log.Close()
	_, err = log.Apply(slices.DeleteFunc(w.record.log(), func(e ledger.Entry) bool { return e.Index > index }))
	expect.NoError(w.t, err)
	snap, err := log.Read()
	expect.NoError(w.t, err)
	defer snap.Close()
	var file bytes.Buffer
	_, err = backup.Write(snap, &file, backup.Options{Signer: w.base.admin.Key})
	expect.NoError(w.t, err)
	b, err := backup.Read(&file, nil)
	expect.NoError(w.t, err)
	return b
}
