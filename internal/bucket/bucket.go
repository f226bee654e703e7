// Package bucket stores immutable objects in an S3 bucket or a directory.
package bucket

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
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
	// Upload is like Create for an object of up to 625 GiB, or a [Large] one. It buffers 64 MiB, and
	// has no limit on the total time. The object appears only if r ends without an error. Upload
	// sends no checksum, so read the object back to verify it. In Google Cloud Storage, it overwrites.
	Upload(ctx context.Context, name string, r io.Reader) error
	// Download is like Get for an object of any size. On S3, it resumes at its offset if the
	// connection breaks or sends nothing for a minute, and fails if the object has changed.
	Download(ctx context.Context, name string) (io.ReadCloser, error)
	// AbortUploads deletes what unfinished uploads have left below a directory. It can also end an
	// upload that is still running there.
	AbortUploads(ctx context.Context, dir string) error
	// List returns the objects whose names start with a directory and a slash, in the order of
	// their names. The directory "" lists all. A missing bucket is an error, not an empty list.
	List(ctx context.Context, dir string) ([]Object, error)
	// ListBetween is List for the few names that sort between two strings. An empty one is no limit.
	ListBetween(ctx context.Context, dir, after, before string) ([]Object, error)
	// ListVersions returns an entry for each stored version below a directory, in no order. Unlike
	// List, it includes objects that a delete marker hides.
	ListVersions(ctx context.Context, dir string) ([]Object, error)
	// Delete removes every version of an object. A missing object is no error; a locked one is.
	Delete(ctx context.Context, name string) error
	// LockDays returns the bucket's default Object Lock retention, or 0. A year counts as 365 days.
	LockDays(ctx context.Context) (uint64, error)
	// HasObjectLock reports whether Object Lock is enabled, with or without a default retention.
	HasObjectLock(ctx context.Context) (bool, error)
	// Watch tries an S3 bucket at intervals until ctx ends. It leaves a directory alone, because a
	// write would create one that is not mounted.
	Watch(ctx context.Context) error
	// LastCheck returns the problem that Watch last found: "" for none, and nil before a result.
	LastCheck() *string
	// String returns the URL, for messages.
	String() string
}

// EventHold is the result of LockDays if new objects stay locked until somebody releases them.
const EventHold = math.MaxInt32

// Object is an entry of a list.
type Object struct {
	Name string
	Size int64
	Cold bool // its storage class needs a restore before a read; ListVersions does not set it
}

// nameRange has the names between two strings. An empty one is no limit.
type nameRange struct{ after, before string }

func (r nameRange) has(name string) bool { return name > r.after && !r.endsBefore(name) }

func (r nameRange) endsBefore(name string) bool { return r.before != "" && name >= r.before }

// store is one kind of bucket. It gets valid names, and its errors give only the cause.
type store interface {
	create(ctx context.Context, name string, data []byte, lockFrom time.Time) error
	upload(ctx context.Context, name string, r io.Reader) error
	abortUploads(ctx context.Context, prefix string) error
	// open returns an object and its size, which is 0 if the store does not report it.
	open(ctx context.Context, name string) (io.ReadCloser, int64, error)
	// download is open without a limit on the total time.
	download(ctx context.Context, name string) (io.ReadCloser, error)
	// list returns the objects below a prefix, which is empty or ends with a slash. It can omit names
	// outside the range. A page is what one call can read; next is "" after the last one.
	list(ctx context.Context, prefix string, names nameRange, page string) (objects []Object, next string, err error)
	// listVersions returns errors.ErrUnsupported if the store has no versions.
	listVersions(ctx context.Context, prefix string) ([]Object, error)
	delete(ctx context.Context, name string) error
	lockDays(ctx context.Context) (uint64, error)
	hasObjectLock(ctx context.Context) (bool, error)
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
	last  atomic.Pointer[string] // see LastCheck
	used  atomic.Bool            // Create has succeeded
}

func (b *bucket) String() string { return b.url }

func (b *bucket) Create(ctx context.Context, name string, data []byte, lockFrom time.Time) error {
	return b.callOn(ctx, "write", name, func(ctx context.Context) error {
		// Only the first write creates a directory. One that has vanished since is probably not mounted.
		if dir, ok := b.store.(dirStore); ok && b.used.Load() {
			if err := dir.explain(fs.ErrNotExist); err != errMissing {
				return err
			}
		}
		err := b.store.create(ctx, name, data, lockFrom)
		if err == nil {
			b.used.Store(true)
		}
		return err
	})
}

func (b *bucket) Get(ctx context.Context, name string, maxBytes int64) (data []byte, err error) {
	err = b.callOn(ctx, "read", name, func(ctx context.Context) error {
		r, size, err := b.store.open(ctx, name)
		if err != nil {
			return err
		}
		defer r.Close()
		data, err = readObject(r, size, maxBytes)
		return err
	})
	return data, err
}

func (b *bucket) List(ctx context.Context, dir string) ([]Object, error) {
	return b.ListBetween(ctx, dir, "", "")
}

func (b *bucket) ListBetween(ctx context.Context, dir, after, before string) ([]Object, error) {
	prefix := ""
	if dir != "" {
		if prefix = dir + "/"; !validName.MatchString(dir) {
			return nil, fmt.Errorf("bucket %s: list %q: invalid name", b.url, dir)
		}
	}
	var all []Object
	names := nameRange{after, before}
	for page, more := "", true; more; more = page != "" {
		err := b.call(ctx, "list /"+prefix, func(ctx context.Context) error {
			objects, next, err := b.store.list(ctx, prefix, names, page)
			all, page = append(all, objects...), next
			return err
		})
		if err != nil {
			return nil, err
		}
	}
	all = slices.DeleteFunc(all, func(o Object) bool { return !names.has(o.Name) || !validName.MatchString(o.Name) })
	slices.SortFunc(all, func(a, b Object) int { return strings.Compare(a.Name, b.Name) })
	return all, nil
}

func (b *bucket) ListVersions(ctx context.Context, dir string) (objects []Object, err error) {
	var unversioned bool
	err = b.callOn(ctx, "list the versions in", dir, func(ctx context.Context) (err error) {
		objects, err = b.store.listVersions(ctx, dir+"/")
		unversioned = errors.Is(err, errors.ErrUnsupported)
		return err
	})
	if unversioned {
		return b.List(ctx, dir)
	}
	return objects, err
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

func (b *bucket) HasObjectLock(ctx context.Context) (enabled bool, err error) {
	err = b.call(ctx, "read the Object Lock setting", func(ctx context.Context) (err error) {
		enabled, err = b.store.hasObjectLock(ctx)
		return err
	})
	return enabled, err
}

func (b *bucket) checkName(verb, name string) error {
	if !validName.MatchString(name) {
		return fmt.Errorf("bucket %s: %s %q: invalid object name", b.url, verb, name)
	}
	return nil
}

func (b *bucket) callOn(ctx context.Context, verb, name string, do func(context.Context) error) error {
	if err := b.checkName(verb, name); err != nil {
		return err
	}
	return b.call(ctx, verb+" "+name, do)
}

func (b *bucket) call(ctx context.Context, action string, do func(context.Context) error) error {
	if err := ctx.Err(); err != nil {
		return b.explain(ctx, action, err)
	}
	limited, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	err := do(limited)
	if err != nil && !isObjectError(err) && limited.Err() != nil {
		err = fmt.Errorf("the store did not finish within a minute: %v", err)
	}
	return b.explain(ctx, action, err)
}

// explain adds the bucket and the action to an error of the store.
func (b *bucket) explain(ctx context.Context, action string, err error) error {
	switch {
	case err == nil:
		return nil
	case isObjectError(err):
	case ctx.Err() != nil:
		err = ctx.Err()
	default:
		// Do not wrap: a missing directory or credentials file must not look like a missing object.
		err = errors.New(err.Error())
	}
	return fmt.Errorf("bucket %s: %s: %w", b.url, action, err)
}

func isObjectError(err error) bool { return errors.Is(err, errExists) || errors.Is(err, errMissing) }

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
