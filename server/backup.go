package server

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"errors"
	"io"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"

	"github.com/creto-systems/creto/ledger/backup"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// Bounds of a backup.
const (
	backupChunk = 512 << 10
	maxBackup   = 4 * time.Hour // how long the state that it is made from is held, for each backupUnit of it
	backupUnit  = 256 << 30
	maxBackups  = 2 // at once: each is a pass over the store
)

var (
	errSlowBackup  = &Error{Kind: KindUnavailable, Message: "the backup took too long", Hint: "read faster, or from another node"}
	errManyBackups = &Error{Kind: KindExhausted, Message: "this node is writing other backups", Hint: "wait for them, or ask another node"}
)

// Backup streams a backup. A node that follows gives what it has applied, which the file says.
func (m *maintenanceService) Backup(req *cretov1.BackupRequest, stream grpc.ServerStreamingServer[cretov1.BackupChunk]) error {
	defer m.backups.Add(-1)
	if m.backups.Add(1) > maxBackups {
		return errManyBackups
	}
	content := backup.State
	if req.GetKeyring() {
		content = backup.Keyring
	}
	var done, total atomic.Uint64
	r, err := m.s.openBackup(stream.Context(), content, func(d, t uint64) { done.Store(d); total.Store(t) })
	if err != nil {
		return err
	}
	defer r.Close()
	for {
		var chunk bytes.Buffer // the stream keeps what it was given
		chunk.Grow(backupChunk + bytes.MinRead)
		n, err := io.CopyN(&chunk, r, backupChunk)
		if n > 0 {
			if err := stream.Send(&cretov1.BackupChunk{Data: chunk.Bytes(), Done: done.Load(), Total: total.Load()}); err != nil {
				return err
			}
		}
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return err
		}
	}
}

// openBackup streams a backup of the applied state. The snapshot is released when the stream ends
// or is closed, when ctx ends, or after backupTimeLimit, so a reader that hangs cannot hold it.
func (s *Server) openBackup(ctx context.Context, content backup.Content, progress func(done, total uint64)) (io.ReadCloser, error) {
	_, stream, err := backupSource{s}.stream(ctx, progress, content)
	if err != nil {
		return nil, err
	}
	return stream, nil
}

// stream is openBackup for several contents of one snapshot, which must be read in order. It returns
// the snapshot's index.
func (s backupSource) stream(ctx context.Context, progress func(done, total uint64), contents ...backup.Content) (uint64, *backupStream, error) {
	if s.unproven.Load() {
		return 0, nil, errUnproven
	}
	stats, err1 := s.ledger.StoreStats()
	lifetime, err2 := s.KeyringLifetime()
	if err := cmp.Or(err1, err2); err != nil {
		return 0, nil, err
	}
	head, note := s.publisher.Checkpoint() // read first, so that the snapshot normally covers it
	snap, err := s.ledger.Read()
	if err != nil {
		return 0, nil, err
	}
	o := backup.Options{Node: s.identity.ID, Signer: s.identity.Key, Created: s.now(), Progress: progress}
	if head.Size > 0 && head.Size <= snap.Epoch() {
		o.Checkpoint = note
	}
	ctx, cancel := context.WithTimeoutCause(ctx, backupTimeLimit(stats.Size, lifetime), errSlowBackup)
	out, index := &backupStream{cancel: cancel, released: make(chan struct{})}, snap.Index()
	var writers []*io.PipeWriter
	for range contents {
		r, w := io.Pipe()
		context.AfterFunc(ctx, func() { w.CloseWithError(context.Cause(ctx)) })
		out.files, writers = append(out.files, r), append(writers, w)
	}
	go func() {
		defer close(out.released)
		defer cancel()
		for i, w := range writers {
			b := bufio.NewWriterSize(w, backupChunk)
			o.Content = contents[i]
			_, err := backup.Write(snap, b, o)
			if err == nil {
				err = b.Flush()
			}
			if err != nil || i == len(writers)-1 {
				w.CloseWithError(errors.Join(err, snap.Close()))
				return
			}
			w.Close()
		}
	}()
	return index, out, nil
}

// backupTimeLimit grows with the state. It stays within half of a keyring's lifetime, because the
// snapshot delays the purge of erased data.
func backupTimeLimit(stateBytes uint64, keyringLifetime time.Duration) time.Duration {
	return max(maxBackup, min(maxBackup*time.Duration(1+stateBytes/backupUnit), keyringLifetime/2))
}

type backupStream struct {
	files    []io.Reader
	cancel   context.CancelFunc
	released chan struct{}
}

// Read reads the first file.
func (b *backupStream) Read(p []byte) (int, error) { return b.files[0].Read(p) }

// Close returns when the snapshot has been released.
func (b *backupStream) Close() error {
	b.cancel()
	<-b.released
	return nil
}
