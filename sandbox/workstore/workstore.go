// Package workstore keeps the saved work of runs on the servers' disks, outside the Raft log.
//
// A sandbox node sends each save to every server. A server encrypts it with the run's key, and keeps
// the latest save of each run for a week. Readers get the latest save that any server has.
package workstore

import (
	"context"
	"crypto/aes"
	"crypto/cipher"
	"encoding/binary"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/creto-systems/creto/nhi"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	"github.com/creto-systems/creto/sandbox/savedwork"
)

const (
	// Retention is how long a save is kept.
	Retention = 7 * 24 * time.Hour

	// peerTime limits a call to another server.
	peerTime = 3 * time.Second
)

// An ID names the work of a run. After a restore, a claim can be that of another run, but the key's
// digest cannot.
type ID struct {
	Tenant nhi.ID
	Claim  uint64
	Key    nhi.Digest
}

// A Key encrypts the work of one run.
type Key struct {
	ID     ID
	Secret [32]byte
	Owner  Owner
}

func (k *Key) cipher() (cipher.AEAD, error) {
	block, err := aes.NewCipher(k.Secret[:])
	if err != nil {
		return nil, err
	}
	return cipher.NewGCMWithRandomNonce(block)
}

// position binds a part to its place, so that no part can be moved, and no file cut short.
func position(sequence uint64, part uint32, last bool) []byte {
	b := binary.BigEndian.AppendUint32(binary.BigEndian.AppendUint64(nil, sequence), part)
	if last {
		return append(b, 1)
	}
	return append(b, 0)
}

func lastPart(w *cretov1.SavedWork) uint32 {
	return uint32((max(w.GetSizeBytes(), 1) - 1) / savedwork.PartSize)
}

// A Source reads one server's copy, as [Store.ReadCopy] does.
type Source func(context.Context, *cretov1.ReadWorkCopyRequest) (*cretov1.ReadWorkCopyResponse, error)

// A Store is one server's copies. It is safe for concurrent use.
type Store struct {
	Dir   string
	Peers func() []Source // the other servers
	// Free returns the free space of the disk, or false if that is unknown.
	Free func() (uint64, bool)
	Now  func() time.Time
	Log  *slog.Logger

	mu    sync.Mutex       // held while the size or the name of a file changes
	files map[string]usage // by path
}

// ErrNoWork means that no server that answers has work of the run.
var ErrNoWork = errors.New("no saved work")

// Latest describes a run's latest save, or returns nil if that has no work.
func (s *Store) Latest(ctx context.Context, id ID) *cretov1.SavedWork {
	sources := append([]Source{s.ReadCopy}, s.Peers()...)
	copies := make([]*cretov1.SavedWork, len(sources))
	var asking sync.WaitGroup
	for i, source := range sources {
		asking.Go(func() {
			resp, _ := s.ask(ctx, source, id, 0, 0) // the others have copies too
			copies[i] = resp.GetWork()
		})
	}
	asking.Wait()
	var latest *cretov1.SavedWork
	for _, c := range copies {
		if c.GetSequence() > latest.GetSequence() {
			latest = c
		}
	}
	if latest.GetSizeBytes() == 0 {
		return nil
	}
	return latest
}

func (s *Store) ask(ctx context.Context, source Source, id ID, sequence uint64, part uint32) (*cretov1.ReadWorkCopyResponse, error) {
	ctx, cancel := context.WithTimeout(ctx, peerTime)
	defer cancel()
	return source(ctx, &cretov1.ReadWorkCopyRequest{Tenant: id.Tenant[:], Claim: id.Claim, KeyId: id.Key[:], Sequence: sequence, Part: part})
}

// Read returns a part of a save from the first server that has it intact. Sequence 0 is the latest save.
func (s *Store) Read(ctx context.Context, key *Key, sequence uint64, part uint32) (*cretov1.ReadRunWorkResponse, error) {
	if sequence == 0 {
		if sequence = s.Latest(ctx, key.ID).GetSequence(); sequence == 0 {
			return nil, ErrNoWork
		}
	}
	aead, err := key.cipher()
	if err != nil {
		return nil, err
	}
	failure := ErrNoWork
	for _, source := range append([]Source{s.ReadCopy}, s.Peers()...) {
		resp, err := s.ask(ctx, source, key.ID, sequence, part)
		switch work := resp.GetWork(); {
		case err != nil:
			failure = status.Error(codes.Unavailable, "the servers that have the saved work do not answer; try again")
		case work.GetSequence() > sequence:
			return nil, status.Error(codes.Aborted, "a later save has replaced this one; fetch the work again")
		case work.GetSequence() < sequence:
		case part > lastPart(work):
			return nil, status.Errorf(codes.OutOfRange, "the last part of the saved work is %d", lastPart(work))
		default:
			last := part == lastPart(work)
			data, err := aead.Open(nil, nil, resp.GetSealed(), position(sequence, part, last))
			if err == nil {
				return &cretov1.ReadRunWorkResponse{Work: work, Data: data, Last: last}, nil
			}
			failure = status.Error(codes.DataLoss, fmt.Sprintf("part %d of the saved work is damaged", part))
		}
	}
	return nil, failure
}
