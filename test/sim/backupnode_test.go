package sim

import (
	"bytes"
	"context"
	"errors"
	"io"
	"log/slog"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/creto-systems/creto/consensus"
	"github.com/creto-systems/creto/internal/bucket"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/backup"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/ops/backups"
	"github.com/creto-systems/creto/ops/lineage"
)

const keyringLifetime = 35 * 24 * time.Hour

// backupNode is a process as continuous backups see it.
type backupNode struct{ *process }

// runBackups writes continuous backups while the process leads. No fault of the simulator rolls the
// cluster back, so every alarm is false.
func runBackups(ctx context.Context, p *process, b bucket.Bucket) {
	r := backups.NewRemote(backups.RemoteConfig{Bucket: b, Cluster: backupNode{p}, Log: backupNode{p}, Logger: slog.New(slog.DiscardHandler)})
	var wg sync.WaitGroup
	defer wg.Wait()
	wg.Go(func() { _ = r.Run(ctx) })
	for sleep(ctx, 100*time.Millisecond) == nil {
		if err := r.Superseded(); err != nil {
			p.m.w.found("backup", p.m.name, "false alarm: %v", err)
			return
		}
	}
}

func (n backupNode) Ready() <-chan struct{} {
	ready := make(chan struct{})
	close(ready)
	return ready
}

func (n backupNode) Leading() bool                           { return n.raft.Leading() }
func (n backupNode) KeyringLifetime() (time.Duration, error) { return keyringLifetime, nil }
func (n backupNode) LedgerTime() (time.Time, error)          { return time.Now(), nil }
func (n backupNode) Signer() (nhi.ID, nhi.Signer)            { return n.m.id, n.m.key.Key }
func (n backupNode) Skips() ([][]byte, error)                { return nil, nil }

func (n backupNode) Open(context.Context, backup.Content) (io.ReadCloser, error) {
	return nil, errors.New("continuous backups write only bases")
}

func (n backupNode) Snapshot(ctx context.Context) (*ledger.Snapshot, error) {
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	if _, err := n.raft.ReadIndex(ctx); err != nil {
		return nil, err
	}
	return n.log.Read()
}

// RestoreProof is never called, because Ledger names no restore.
func (n backupNode) RestoreProof() ([]byte, error) { return nil, nil }

func (n backupNode) Ledger(ctx context.Context) (backups.Ledger, error) {
	snap, err := n.Snapshot(ctx)
	if err != nil {
		return backups.Ledger{}, err
	}
	defer snap.Close()
	return backups.Ledger{ID: snap.LedgerID(), HasTenant: snap.Slots() > 1, Level: snap.Active(), KeyringLifetime: keyringLifetime}, nil
}

func (n backupNode) Trust() (*verify.Trust, error) {
	snap, err := n.log.Read()
	if err != nil {
		return nil, err
	}
	defer snap.Close()
	return lineage.Trust(snap, snap.LedgerID())
}

// Commands pretends that the Raft log was truncated after a step of the schedule says so.
func (n backupNode) Commands(first, last uint64, visit func(ledger.Entry) error) error {
	if first <= last && first < n.m.truncated.Load() {
		return backups.ErrNotRetained
	}
	err := n.raft.Commands(first, last, func(e consensus.Entry) error { return visit(ledger.Entry(e)) })
	if errors.Is(err, consensus.ErrNotRetained) {
		return backups.ErrNotRetained
	}
	return err
}

func (n backupNode) OpenBase(ctx context.Context) (*backups.Base, error) {
	snap, err := n.Snapshot(ctx)
	if err != nil {
		return nil, err
	}
	defer snap.Close()
	var keyring, state bytes.Buffer
	o := backup.Options{Node: n.m.id, Signer: n.m.key.Key, Created: time.Now().UnixNano()}
	_, err1 := backup.Write(snap, &state, o)
	o.Content = backup.Keyring
	_, err2 := backup.Write(snap, &keyring, o)
	return &backups.Base{Closer: io.NopCloser(nil), Index: snap.Index(), Keyring: &keyring, State: &state}, errors.Join(err1, err2)
}

// faultyBucket delays calls, and fails some before or after they take effect.
type faultyBucket struct {
	bucket.Bucket

	mu      sync.Mutex
	random  *rand.Rand
	percent int // of the calls that fail
	delay   time.Duration
}

var errBucket = errors.New("the bucket does not respond")

func (b *faultyBucket) set(percent int, delay time.Duration) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.percent, b.delay = percent, delay
}

// call ignores cancellation, as a request that is under way does. So a killed leader's object can arrive late.
func (b *faultyBucket) call(ctx context.Context, do func(context.Context) error) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	b.mu.Lock()
	fails, takesEffect, delay := b.random.IntN(100) < b.percent, b.random.IntN(2) == 0, time.Duration(b.random.Int64N(int64(b.delay)+1))
	b.mu.Unlock()
	time.Sleep(delay)
	if !fails {
		return do(context.WithoutCancel(ctx))
	}
	if takesEffect {
		_ = do(context.WithoutCancel(ctx))
	}
	return errBucket
}

func (b *faultyBucket) Create(ctx context.Context, name string, data []byte, from time.Time) error {
	return b.call(ctx, func(ctx context.Context) error { return b.Bucket.Create(ctx, name, data, from) })
}

func (b *faultyBucket) Upload(ctx context.Context, name string, r io.Reader) error {
	return b.call(ctx, func(ctx context.Context) error { return b.Bucket.Upload(ctx, name, r) })
}

func (b *faultyBucket) Delete(ctx context.Context, name string) error {
	return b.call(ctx, func(ctx context.Context) error { return b.Bucket.Delete(ctx, name) })
}

func (b *faultyBucket) ListBetween(ctx context.Context, dir, after, before string) (objects []bucket.Object, err error) {
	err = b.call(ctx, func(ctx context.Context) (err error) {
		objects, err = b.Bucket.ListBetween(ctx, dir, after, before)
		return err
	})
	return objects, err
}

func (b *faultyBucket) List(ctx context.Context, dir string) (objects []bucket.Object, err error) {
	err = b.call(ctx, func(ctx context.Context) (err error) {
		objects, err = b.Bucket.List(ctx, dir)
		return err
	})
	return objects, err
}
