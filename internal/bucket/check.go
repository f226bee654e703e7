package bucket

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io/fs"
	"strings"
	"time"

	"github.com/creto-systems/creto/internal/ctxtime"
)

var (
	errOverwrites = errors.New("the store ignores conditional writes, so a former leader could overwrite an object; " +
		"use a store that honors If-None-Match")
	errEventHold = errors.New("the default retention of its Object Lock has an event hold, so Creto cannot delete " +
		"expired objects; remove the hold from the default")
)

func (b *bucket) LastCheck() *string { return b.last.Load() }

func (b *bucket) Watch(ctx context.Context) error {
	for Dir(b.url) == "" && ctx.Err() == nil {
		pause, problem := 5*time.Minute, ""
		if err := b.check(ctx); err == errOverwrites {
			pause, problem = time.Hour, err.Error() // each check can add versions
		} else if err != nil {
			pause, problem = 15*time.Second, strings.ToValidUTF8(err.Error(), "?")
		}
		b.last.Store(&problem)
		_ = ctxtime.Sleep(ctx, pause)
	}
	<-ctx.Done()
	return ctx.Err()
}

// check writes an empty object twice, and reads it. The object stays, so that the check also works
// with Object Lock and without permission to delete. Its name depends on the URL, so that a new KMS
// key encrypts a new object.
func (b *bucket) check(ctx context.Context) error {
	name := fmt.Sprintf("creto-check-%.8x", sha256.Sum256([]byte(b.url)))
	var refused bool
	for range 2 {
		err := b.Create(ctx, name, nil, time.Now())
		if refused = errors.Is(err, fs.ErrExist); err != nil && !refused {
			return err
		}
	}
	if !refused {
		return errOverwrites
	}
	if _, err := b.Get(ctx, name, 0); err != nil {
		return err
	}
	if days, err := b.LockDays(ctx); days != EventHold {
		return err
	}
	return errEventHold
}
