package main

import (
	"context"
	"crypto/rand"
	"fmt"
	"io"
	mrand "math/rand/v2"
	"time"

	"github.com/transparency-dev/tessera"
	"github.com/transparency-dev/tessera/storage/posix"
	"golang.org/x/mod/sumdb/note"
	"k8s.io/klog/v2"
)

// tesseraPosix adds entries to a Tessera log on this machine's disk: one node, a signed checkpoint every second. An add counts when
// its index is durably assigned.
func tesseraPosix(ctx context.Context, o options) (_ result, err error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel() // its goroutines run on after Shutdown
	opts := tessera.NewAppendOptions().WithBatching(uint(4*o.batch), 50*time.Millisecond).WithPushback(uint(4 * o.flight * o.batch))
	appender, shutdown, err := openTessera(ctx, o.dir, opts)
	if err != nil {
		return result{}, err
	}
	r := result{
		Name: "Tessera POSIX, adds, one node", Unit: "entries/s",
		Note: fmt.Sprintf("%d bytes each, %d under way", o.small, o.flight*o.batch),
	}
	err = r.drive(ctx, o.time, o.flight, o.batch, func(ctx context.Context, _, _ int) error {
		waiting := make([]tessera.IndexFuture, o.batch)
		for i := range waiting {
			waiting[i] = appender.Add(ctx, tessera.NewEntry(entry(o.small)))
		}
		for _, f := range waiting {
			if _, err := f(); err != nil {
				return fmt.Errorf("add: %w", err)
			}
		}
		return nil
	})
	if err != nil {
		return result{}, err
	}
	if err := shutdown(ctx); err != nil {
		return result{}, fmt.Errorf("shut down: %w", err)
	}
	return r, nil
}

// openTessera starts a log that signs a checkpoint every second. Its goroutines end with ctx.
func openTessera(ctx context.Context, dir string, opts *tessera.AppendOptions) (_ *tessera.Appender, shutdown func(context.Context) error, _ error) {
	klog.LogToStderr(false) // it speaks of every checkpoint
	klog.SetOutput(io.Discard)
	key, _, err := note.GenerateKey(rand.Reader, "peers.creto.test/log")
	if err != nil {
		return nil, nil, err
	}
	signer, err := note.NewSigner(key)
	if err != nil {
		return nil, nil, err
	}
	driver, err := posix.New(ctx, posix.Config{Path: dir})
	if err != nil {
		return nil, nil, err
	}
	appender, shutdown, _, err := tessera.NewAppender(ctx, driver, opts.WithCheckpointSigner(signer).WithCheckpointInterval(time.Second))
	return appender, shutdown, err
}

// entry is bytes that no other entry has.
func entry(n int) []byte {
	b := make([]byte, n)
	for i := 0; i+8 <= n; i += 8 {
		v := mrand.Uint64()
		for k := range 8 {
			b[i+k] = byte(v >> (8 * k))
		}
	}
	return b
}
