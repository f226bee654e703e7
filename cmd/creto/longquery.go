package main

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/creto-systems/creto/meter/scan"
	creto "github.com/creto-systems/creto/sdk/go"
)

// longCall is tenantCall for a query that may read millions of rows. The timeout holds until the node first reports progress.
func (a *app) longCall(ctx context.Context, fn func(ctx context.Context, c *creto.Client, tenant []byte, progress func(done, total uint64)) error) error {
	t, err := a.tenant()
	if err != nil {
		return err
	}
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	silence := time.AfterFunc(a.settings.timeout, func() { cancel(context.DeadlineExceeded) })
	defer silence.Stop()
	bar := a.progress("reading", "rows")
	defer bar.done()
	err = a.hold(ctx, func(ctx context.Context, c *creto.Client) error {
		return fn(ctx, c, t[:], func(done, total uint64) {
			silence.Reset(max(a.settings.timeout, scan.MaxTime)) // it is at work, and says so itself if that takes too long
			bar.set(done, total)
		})
	})
	if err != nil && errors.Is(context.Cause(ctx), context.DeadlineExceeded) {
		if !creto.Unavailable(err) {
			err = context.DeadlineExceeded
		}
		return fmt.Errorf("no answer within %s from %s: %w", a.settings.timeout, strings.Join(a.settings.addrs, ", "), err)
	}
	return err
}
