package guest

import (
	"errors"
	"io"
	"io/fs"
	"math"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/creto-systems/creto/internal/tartree"
)

// maxTransfers bounds the directory transfers that the guest remembers. Each can hold a chunk.
const maxTransfers = 64

var errTransferGap = errors.New("the transfer has expired, or a chunk is missing; start it again")

// transfers streams directories as tar archives, so that no archive takes up the sandbox's disk.
type transfers struct {
	mu   sync.Mutex
	list []*transfer // least recently used first
}

type transferKey struct{ op, id, dir string }

// A transfer is a pipe between calls and a goroutine that packs or extracts. It outlives its end,
// so that the last call can be repeated.
type transfer struct {
	transferKey
	r      *io.PipeReader
	w      *io.PipeWriter
	result func() error // waits for the goroutine
	ended  atomic.Bool
	expiry *time.Timer

	mu     sync.Mutex
	offset uint64 // bytes that have passed the pipe
	chunk  []byte // the latest chunk of a download
}

// get returns a transfer. At offset 0, it starts an unknown one with run.
func (ts *transfers) get(key transferKey, offset uint64, run func(*transfer) error) (*transfer, error) {
	ts.mu.Lock()
	defer ts.mu.Unlock()
	if i := slices.IndexFunc(ts.list, func(t *transfer) bool { return t.transferKey == key }); i >= 0 {
		t := ts.list[i]
		t.expiry.Reset(uploadTimeout)
		ts.list = append(slices.Delete(ts.list, i, i+1), t)
		return t, nil
	}
	if offset != 0 {
		return nil, errTransferGap
	}
	if len(ts.list) == maxTransfers {
		ts.drop(ts.list[max(0, slices.IndexFunc(ts.list, func(t *transfer) bool { return t.ended.Load() }))])
	}
	t := &transfer{transferKey: key}
	t.r, t.w = io.Pipe()
	t.result = sync.OnceValue(func() error {
		defer t.ended.Store(true)
		return run(t)
	})
	t.expiry = time.AfterFunc(uploadTimeout, func() {
		ts.mu.Lock()
		defer ts.mu.Unlock()
		ts.drop(t)
	})
	ts.list = append(ts.list, t)
	go t.result()
	return t, nil
}

func (ts *transfers) drop(t *transfer) {
	t.expiry.Stop()
	t.w.CloseWithError(errTransferGap)
	ts.list = slices.DeleteFunc(ts.list, func(other *transfer) bool { return other == t })
}

func (t *transfer) extract() error {
	defer t.r.Close()
	err := tartree.Extract(t.r, t.dir, tartree.Options{MaxBytes: math.MaxUint64, Replace: true, ExternalLinks: true, Trusted: true})
	if err == nil {
		_, err = io.Copy(io.Discard, t.r) // tar programs pad their archives
	}
	return err
}

func (t *transfer) pack() error {
	err := tartree.Pack(t.w, t.dir, nil)
	t.w.CloseWithError(err)
	return err
}

// write extracts the part of a chunk that is new.
func (ts *transfers) write(dir string, c Chunk) error {
	t, err := ts.get(transferKey{opExtract, c.Upload, dir}, c.Offset, (*transfer).extract)
	if err != nil {
		return err
	}
	if c.Cancel {
		t.w.CloseWithError(errUploadCanceled)
		_ = t.result() // waits until the partial file is removed
		return nil
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if c.Offset > t.offset {
		return errTransferGap
	}
	if seen := t.offset - c.Offset; seen < uint64(len(c.Data)) {
		if _, err := t.w.Write(c.Data[seen:]); err != nil {
			if err := t.result(); err != nil {
				return err
			}
			return errors.New("the transfer is already complete; use a new ID")
		}
		t.offset = c.Offset + uint64(len(c.Data))
	}
	if !c.Last {
		return nil
	}
	t.w.Close()
	return t.result()
}

// read returns the next chunk, or the latest one again. Only the last is shorter than MaxChunk.
func (ts *transfers) read(dir, id string, offset uint64) ([]byte, error) {
	t, err := ts.get(transferKey{opPack, id, dir}, offset, (*transfer).pack)
	if err != nil {
		return nil, err
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if offset == t.offset {
		chunk, err := io.ReadAll(io.LimitReader(t.r, MaxChunk))
		if err != nil {
			return nil, err
		}
		t.chunk, t.offset = chunk, offset+uint64(len(chunk))
	}
	if offset != t.offset-uint64(len(t.chunk)) {
		return nil, errTransferGap
	}
	return t.chunk, nil
}

func (srv *server) readArchive(dir, id string, offset uint64) ([]byte, *Error) {
	data, err := srv.transfers.read(dir, id, offset)
	if pathErr, ok := errors.AsType[*fs.PathError](err); ok {
		return nil, fileError("read", pathErr.Path, err)
	} else if err != nil {
		return nil, fileError("read", dir, err)
	}
	return dataFrames(data, len(data) < MaxChunk), nil
}
