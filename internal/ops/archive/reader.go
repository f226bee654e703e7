package archive

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/creto-systems/creto/internal/bucket"
	"github.com/creto-systems/creto/ledger"
)

// hangPause is how long reads fail at once after one has timed out.
const hangPause = 15 * time.Second

// reader is a circuit breaker. One query can need many objects, and holds a snapshot meanwhile, so
// it must not wait for each of them when the bucket hangs.
type reader struct {
	bucket.Bucket
	timedOut atomic.Pointer[time.Time]
}

// NewReader returns the bucket as the ledger's source of evicted events.
func NewReader(b bucket.Bucket) ledger.Archive { return &reader{Bucket: b} }

func (r *reader) Get(ctx context.Context, name string, maxBytes int64) ([]byte, error) {
	if at := r.timedOut.Load(); at != nil && time.Since(*at) < hangPause {
		return nil, fmt.Errorf("%s does not respond", r.Bucket)
	}
	object, err := r.Bucket.Get(ctx, name, maxBytes)
	if err != nil && errors.Is(ctx.Err(), context.DeadlineExceeded) {
		r.timedOut.Store(new(time.Now()))
	}
	return object, err
}
