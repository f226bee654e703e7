package archive

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/creto-systems/creto/internal/bucket"
	"github.com/creto-systems/creto/ledger/segment"
)

const (
	maxDownloads = 4 // at once, which limits their memory
	readTimeout  = 30 * time.Second
	// hangPause is how long reads fail at once after one has timed out. One query can need many
	// objects, and holds a snapshot meanwhile, so it must not wait for each of them.
	hangPause = 15 * time.Second
)

// Reader implements ledger.Archive.
type Reader struct {
	bucket.Bucket
	ctx       context.Context
	downloads chan struct{}
	timedOut  atomic.Pointer[time.Time]
	log       readLog
}

// NewReader returns the bucket as the ledger's source of evicted events. Queries share downloads, so
// those end with ctx and not with a query.
func NewReader(ctx context.Context, b bucket.Bucket) *Reader {
	return &Reader{
		Bucket: b, ctx: ctx, downloads: make(chan struct{}, maxDownloads),
		log: readLog{fresh: make(map[string]read), failed: make(map[string]error)},
	}
}

// Read downloads an object for a query.
func (r *Reader) Read(name string) (object []byte, err error) {
	defer func() { r.log.add(name, object, err) }()
	if at := r.timedOut.Load(); at != nil && time.Since(*at) < hangPause {
		return nil, fmt.Errorf("%s does not respond", r.Bucket)
	}
	ctx, cancel := context.WithTimeout(r.ctx, readTimeout)
	defer cancel()
	select {
	case r.downloads <- struct{}{}:
		object, err = r.Get(ctx, name, segment.MaxObjectBytes)
		<-r.downloads
	case <-ctx.Done():
		err = fmt.Errorf("%s is too slow", r.Bucket)
	}
	if err != nil && errors.Is(ctx.Err(), context.DeadlineExceeded) {
		r.timedOut.Store(new(time.Now()))
	}
	return object, err
}
