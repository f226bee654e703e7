package cmdenv

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/creto-systems/creto/meter/scan"
	creto "github.com/creto-systems/creto/sdk/go"
)

// LongCall is tenantCall for a query that may read millions of rows. The timeout holds until the node first reports progress.
func (env *Env) LongCall(ctx context.Context, fn func(ctx context.Context, c *creto.Client, tenant []byte, progress func(done, total uint64)) error) error {
	t, err := env.Tenant()
	if err != nil {
		return err
	}
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	silence := time.AfterFunc(env.Settings.Timeout, func() { cancel(context.DeadlineExceeded) })
	defer silence.Stop()
	bar := env.Progress("reading", "rows")
	defer bar.Done()
	err = env.CallUnbounded(ctx, func(ctx context.Context, c *creto.Client) error {
		return fn(ctx, c, t[:], func(done, total uint64) {
			silence.Reset(max(env.Settings.Timeout, scan.MaxTime)) // it is at work, and says so itself if that takes too long
			bar.Set(done, total)
		})
	})
	if err != nil && errors.Is(context.Cause(ctx), context.DeadlineExceeded) {
		if !creto.Unavailable(err) {
			err = context.DeadlineExceeded
		}
		return fmt.Errorf("no answer within %s from %s: %w", env.Settings.Timeout, strings.Join(env.Settings.Addrs, ", "), err)
	}
	return err
}
