package gateway

import (
	"context"
	"time"

	"github.com/creto-systems/creto/internal/ctxtime"
	creto "github.com/creto-systems/creto/sdk/go"
)

const retryPause = 100 * time.Millisecond

// retry calls fn again while the cluster is unavailable, until ctx ends.
func retry(ctx context.Context, fn func() error) error {
	for {
		if err := fn(); !creto.Unavailable(err) || ctxtime.Sleep(ctx, retryPause) != nil {
			return err
		}
	}
}
