//go:build !linux

package bubblewrap

import (
	"context"
	"fmt"
	"runtime"

	"github.com/creto-systems/creto/sandbox/batch/backend"
)

// Probe says that this needs Linux.
func (b *Backend) Probe(context.Context) error {
	return fmt.Errorf("%w: bubblewrap needs Linux, this is %s", backend.ErrUnavailable, runtime.GOOS)
}

// Run says that this needs Linux.
func (b *Backend) Run(ctx context.Context, _ backend.Spec) (*backend.Result, error) {
	return nil, b.Probe(ctx)
}
