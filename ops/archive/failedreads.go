package archive

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"path"
	"slices"
	"strings"
	"sync"

	"github.com/creto-systems/creto/internal/ctxtime"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/segment"
	"github.com/creto-systems/creto/nhi"
)

// maxReads limits the reads that wait for review, and the failed ones that are kept.
const maxReads = 256

// read is the result of downloading an object.
type read struct {
	digest nhi.Digest
	err    error
}

// readLog keeps the reads of queries until they are known to be good. The reader cannot compare an
// object with the ledger itself, because its caller already holds a snapshot.
type readLog struct {
	mu     sync.Mutex
	fresh  map[string]read  // by object name
	failed map[string]error // by object name
}

func (l *readLog) add(name string, object []byte, err error) {
	r := read{sha256.Sum256(object), err}
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(l.fresh) < maxReads || err != nil && len(l.fresh) < 2*maxReads {
		l.fresh[name] = r
	}
}

func (l *readLog) takeFresh() map[string]read {
	l.mu.Lock()
	defer l.mu.Unlock()
	fresh := l.fresh
	l.fresh = make(map[string]read)
	return fresh
}

func (l *readLog) settle(name string, err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if err == nil {
		delete(l.failed, name)
	} else if len(l.failed) < maxReads || l.failed[name] != nil {
		l.failed[name] = err
	}
}

// firstFailure returns a nil error if there is none.
func (l *readLog) firstFailure() (name string, err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(l.failed) == 0 {
		return "", nil
	}
	name = slices.Min(slices.Collect(maps.Keys(l.failed)))
	return name, l.failed[name]
}

// watchReads runs on every node, until ctx ends.
func (a *Archiver) watchReads(ctx context.Context) error {
	for {
		pause := leaderPoll
		switch err := a.ReviewReads(ctx); {
		case errors.Is(err, segment.ErrChanged): // each attempt downloads the object
			pause = probeInterval
		case err != nil:
			pause = pollInterval
		}
		if err := ctxtime.Sleep(ctx, pause); err != nil {
			return err
		}
	}
}

// ReviewReads compares the objects that queries have read with the ledger, and reads the failed ones
// again. It returns the first error that remains.
func (a *Archiver) ReviewReads(ctx context.Context) error {
	log := &a.Reader.log
	for name, r := range log.takeFresh() {
		log.settle(name, a.checkRead(name, r))
	}
	for {
		name, err := log.firstFailure()
		if err == nil {
			return nil
		}
		object, err := a.Bucket.Get(ctx, name, segment.MaxObjectBytes)
		err = a.checkRead(name, read{sha256.Sum256(object), err})
		if log.settle(name, err); err != nil {
			return err
		}
	}
}

// checkRead returns nil if a read gave the recorded part, if retention has expired that part, or if
// an admin has accepted its loss.
func (a *Archiver) checkRead(name string, r read) error {
	dir, rest, _ := strings.Cut(name, "/")
	tenant, err := nhi.ParseID(dir)
	if err != nil {
		return err
	}
	var from uint64
	if _, err := fmt.Sscanf(path.Base(rest), "%d-", &from); err != nil {
		return err
	}
	return a.read(func(snap *ledger.Snapshot) error {
		t, err := snap.Tenant(tenant)
		if err != nil {
			return err
		}
		st, err := snap.ArchiveStatus(t.Slot)
		if err != nil {
			return err
		}
		s, err := snap.ArchivedSegment(t.Slot, from)
		if err != nil {
			return err
		}
		losses, err := snap.ArchiveLosses(t.Slot)
		if err != nil {
			return err
		}
		for _, part := range s.Segment.Parts {
			switch {
			case s.Segment.PartName(part.Class) != rest, from < st.Expired[part.Class]:
			case errors.Is(r.err, fs.ErrNotExist) && losses.Has(part.Class, from):
			case r.err != nil:
				return r.err
			case r.digest != part.SHA256:
				return a.objectError(t, rest, segment.ErrChanged)
			}
		}
		return nil
	})
}
