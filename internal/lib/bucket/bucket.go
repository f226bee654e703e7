// Package bucket stores immutable objects in an S3 bucket or a directory.
package bucket

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"regexp"
	"slices"
	"strings"
	"time"
)

// Bucket is an object store. It is safe for concurrent use. A name has elements separated by
// slashes. An element has ASCII letters, digits, dots, hyphens and underscores, and does not start
// with a dot.
type Bucket interface {
	// Create never overwrites: the error matches fs.ErrExist if the name is taken, which can be by
	// this call's own attempt whose response was lost. If the bucket has a default Object Lock
	// retention, the object is locked in that mode until lockFrom plus that period (at most now plus
	// the period, and at least a minute from now).
	Create(ctx context.Context, name string, data []byte, lockFrom time.Time) error
	// Get returns an object of at most maxBytes. The error matches fs.ErrNotExist only for a missing
	// object, not for a missing bucket or directory.
	Get(ctx context.Context, name string, maxBytes int64) ([]byte, error)
	// List returns the objects whose names start with a directory and a slash, in the order of
	// their names. The directory "" lists all. A missing bucket is an error, not an empty list.
	List(ctx context.Context, dir string) ([]Object, error)
	// Delete removes every version of an object. A missing object is no error; a locked one is.
	Delete(ctx context.Context, name string) error
	// LockDays returns the bucket's default Object Lock retention, or 0. A year counts as 365 days.
	LockDays(ctx context.Context) (uint64, error)
	// String returns the URL, for messages.
	String() string
}

// Object is an entry of a list.
type Object struct {
	Name string
	Size int64
}

// store is one kind of bucket. It gets valid names, and its errors give only the cause.
type store interface {
	create(ctx context.Context, name string, data []byte, lockFrom time.Time) error
	get(ctx context.Context, name string, maxBytes int64) ([]byte, error)
	// list returns the objects below a prefix, which is empty or ends with a slash. A page is what
	// one call can read; next is "" after the last one.
	list(ctx context.Context, prefix, page string) (objects []Object, next string, err error)
	delete(ctx context.Context, name string) error
	lockDays(ctx context.Context) (uint64, error)
}

// callTimeout bounds a call to S3, including credentials and retries.
const callTimeout = time.Minute

var validName = regexp.MustCompile(`^[\w-][\w.-]*(/[\w-][\w.-]*)*$`)

// objectError is an error of a store that callers can act on.
type objectError struct {
	text string
	is   error
}

func (e *objectError) Error() string { return e.text }
func (e *objectError) Unwrap() error { return e.is }

var (
	errExists  error = &objectError{"the object already exists", fs.ErrExist}
	errMissing error = &objectError{"no such object", fs.ErrNotExist}
)

// bucket adds name checks, deadlines and the context of errors to a store.
type bucket struct {
	url   string
	store store
}

func (b *bucket) String() string { return b.url }

func (b *bucket) Create(ctx context.Context, name string, data []byte, lockFrom time.Time) error {
	return b.callOn(ctx, "write", name, func(ctx context.Context) error { return b.store.create(ctx, name, data, lockFrom) })
}

func (b *bucket) Get(ctx context.Context, name string, maxBytes int64) (data []byte, err error) {
	err = b.callOn(ctx, "read", name, func(ctx context.Context) (err error) {
		data, err = b.store.get(ctx, name, maxBytes)
		return err
	})
	return data, err
}

func (b *bucket) List(ctx context.Context, dir string) ([]Object, error) {
	prefix := ""
	if dir != "" {
		if prefix = dir + "/"; !validName.MatchString(dir) {
			return nil, fmt.Errorf("bucket %s: list %q: invalid name", b.url, dir)
		}
	}
	var all []Object
	for page, more := "", true; more; more = page != "" {
		err := b.call(ctx, "list /"+prefix, func(ctx context.Context) error {
			objects, next, err := b.store.list(ctx, prefix, page)
			all, page = append(all, objects...), next
			return err
		})
		if err != nil {
			return nil, err
		}
	}
	all = slices.DeleteFunc(all, func(o Object) bool { return !validName.MatchString(o.Name) })
	slices.SortFunc(all, func(a, b Object) int { return strings.Compare(a.Name, b.Name) })
	return all, nil
}

func (b *bucket) Delete(ctx context.Context, name string) error {
	return b.callOn(ctx, "delete", name, func(ctx context.Context) error { return b.store.delete(ctx, name) })
}

func (b *bucket) LockDays(ctx context.Context) (days uint64, err error) {
	err = b.call(ctx, "read the Object Lock setting", func(ctx context.Context) (err error) {
		days, err = b.store.lockDays(ctx)
		return err
	})
	return days, err
}

func (b *bucket) callOn(ctx context.Context, verb, name string, do func(context.Context) error) error {
	if !validName.MatchString(name) {
		return fmt.Errorf("bucket %s: %s %q: invalid object name", b.url, verb, name)
	}
	return b.call(ctx, verb+" "+name, do)
}

func (b *bucket) call(ctx context.Context, action string, do func(context.Context) error) error {
	limited, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	err := ctx.Err()
	if err == nil {
		err = do(limited)
	}
	switch {
	case err == nil:
		return nil
	case errors.Is(err, errExists), errors.Is(err, errMissing):
	case ctx.Err() != nil:
		err = ctx.Err()
	case limited.Err() != nil:
		err = fmt.Errorf("the store did not finish within a minute: %v", err)
	default:
		// Do not wrap: a missing directory or credentials file must not look like a missing object.
		err = errors.New(err.Error())
	}
	return fmt.Errorf("bucket %s: %s: %w", b.url, action, err)
}

// readObject reads an object whose size the store has reported.
func readObject(r io.Reader, size, maxBytes int64) ([]byte, error) {
	if size > maxBytes {
		return nil, fmt.Errorf("the object has %d bytes, more than the limit of %d", size, maxBytes)
	}
	data, err := io.ReadAll(io.LimitReader(r, maxBytes))
	if err != nil {
		return nil, fmt.Errorf("the transfer was interrupted: %w", err)
	}
	// A chunked response has no size.
	switch _, err := io.ReadFull(r, make([]byte, 1)); err {
	case io.EOF:
		return data, nil
	case nil:
		return nil, fmt.Errorf("the object has more than the limit of %d bytes", maxBytes)
	default:
		return nil, fmt.Errorf("the transfer was interrupted: %w", err)
	}
}
