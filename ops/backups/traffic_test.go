package backups

import (
	"context"
	"io"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/creto-systems/creto/internal/bucket"
	"github.com/creto-systems/creto/test/lane"
)

// countingBucket counts the bytes of objects, and the log objects in listings.
type countingBucket struct {
	bucket.Bucket
	up, down, listed atomic.Int64
}

type countingReader struct {
	io.ReadCloser
	n *atomic.Int64
}

func (r countingReader) Read(p []byte) (int, error) {
	n, err := r.ReadCloser.Read(p)
	r.n.Add(int64(n))
	return n, err
}

func (b *countingBucket) Create(ctx context.Context, name string, data []byte, from time.Time) error {
	b.up.Add(int64(len(data)))
	return b.Bucket.Create(ctx, name, data, from)
}

func (b *countingBucket) Upload(ctx context.Context, name string, r io.Reader) error {
	return b.Bucket.Upload(ctx, name, countingReader{io.NopCloser(r), &b.up})
}

func (b *countingBucket) Download(ctx context.Context, name string) (io.ReadCloser, error) {
	r, err := b.Bucket.Download(ctx, name)
	return countingReader{r, &b.down}, err
}

func (b *countingBucket) count(objects []bucket.Object, err error) ([]bucket.Object, error) {
	for _, o := range objects {
		if strings.HasSuffix(o.Name, logSuffix) {
			b.listed.Add(1)
		}
	}
	return objects, err
}

func (b *countingBucket) List(ctx context.Context, dir string) ([]bucket.Object, error) {
	return b.count(b.Bucket.List(ctx, dir))
}

func (b *countingBucket) ListBetween(ctx context.Context, dir, after, before string) ([]bucket.Object, error) {
	return b.count(b.Bucket.ListBetween(ctx, dir, after, before))
}

func (b *countingBucket) ListVersions(ctx context.Context, dir string) ([]bucket.Object, error) {
	return b.count(b.Bucket.ListVersions(ctx, dir))
}

// The ratio is highest if a week's log is almost as large as the base, so that each object is kept
// as long as possible.
func TestTrafficOfAWeek(t *testing.T) {
	lane.Integration(t)
	const objects, minutes = 28, int64(restoreWindow / time.Minute)
	live(t, func(t *testing.T, c *liveCluster) {
		for i := range objects + 4 {
			c.register("before " + strconv.Itoa(i))
		}
		b, cfg := &countingBucket{Bucket: c.Bucket}, c.config()
		cfg.Bucket = b
		ctx, cancel := context.WithCancel(t.Context())
		var running sync.WaitGroup
		running.Go(func() { _ = NewRemote(cfg).Run(ctx) })
		c.stop = func() { cancel(); running.Wait() }
		advance(time.Second)
		for i := range objects {
			c.register(strconv.Itoa(i))
			advance(restoreWindow/objects - time.Minute)
		}
		all, logs := c.objects()
		logBytes, ratio := logs.bytesAfter(0), float64(b.down.Load())/float64(b.up.Load())
		t.Logf("base: %d bytes, log: %d bytes, downloaded per uploaded byte: %.2f", all[0].bytes, logBytes, ratio)
		if len(all) != 1 || logBytes < all[0].bytes*3/4 {
			t.Fatalf("got %d bases, want one, and a log that is almost as large", len(all))
		}
		if ratio > 3 {
			t.Errorf("got %.2f downloaded bytes for each uploaded one, want at most 3", ratio)
		}
		// Two listings a minute have the head, and two an hour have everything.
		if got, most := b.listed.Load(), 2*minutes+2*minutes/60*objects; got > most {
			t.Errorf("got %d log objects in listings, want at most %d", got, most)
		}
	})
}

// Indexes start again after a restore, so the old cluster's log objects sort after the head.
func TestUploadDoesNotListTheLogBeforeARestore(t *testing.T) {
	live(t, func(t *testing.T, c *liveCluster) {
		const old = 20
		for i := range uint64(old) {
			put(t, c, logRange{dir: ledgerDir(c.f.LedgerID), from: 1<<20 + i, to: 1<<20 + i + 1, start: time.Now(), end: time.Now(), lifetime: 35 * day}.name())
		}
		c.restore, c.restored = "0a1b", time.Now()
		b, cfg := &countingBucket{Bucket: c.Bucket}, c.config()
		cfg.Bucket = b
		w := newLogWriter(cfg, func() {})
		for i := range 5 {
			c.register(strconv.Itoa(i))
			orPanic(0, w.flush(t.Context(), nil))
		}
		if got := b.listed.Load(); got >= 2*old {
			t.Errorf("got %d log objects in listings, want the %d old ones only once", got, old)
		}
	})
}
