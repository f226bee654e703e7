package workstore

import (
	"context"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/creto-systems/creto/internal/ctxtime"
	"github.com/creto-systems/creto/internal/durable"
	"github.com/creto-systems/creto/nhi"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	"github.com/creto-systems/creto/sandbox/savedwork"
)

// A file is a header, its Owner, and then each part as nonce ‖ AES-256-GCM. An unfinished save has a suffix.
type header struct {
	Version           uint8
	Final, Incomplete bool
	Sequence, Size    uint64
	Saved             int64 // Unix nanoseconds
}

const (
	version    = 1
	headerSize = 27
	ownerSize  = 2 * int64(len(nhi.ID{}))
	sealedSize = savedwork.PartSize + 12 + 16

	sweepInterval = 5 * time.Minute
	// uploadTime is how long an unfinished save is kept after its last part.
	uploadTime = 10 * time.Minute
)

func offset(part uint32) int64 { return headerSize + ownerSize + int64(part)*sealedSize }

func (s *Store) path(id ID) string {
	return filepath.Join(s.Dir, fmt.Sprintf("%x-%d-%x", id.Tenant[:], id.Claim, id.Key[:]))
}

// parseName returns the ID in the name of a file, and whether that is a finished save.
func parseName(name string) (id ID, finished bool) {
	name, _, isUnfinished := strings.Cut(name, ".")
	fields := strings.Split(name, "-")
	if len(fields) != 3 {
		return id, false
	}
	tenant, badTenant := hex.DecodeString(fields[0])
	claim, badClaim := strconv.ParseUint(fields[1], 10, 64)
	key, badKey := hex.DecodeString(fields[2])
	if errors.Join(badTenant, badClaim, badKey) != nil || len(tenant) != len(id.Tenant) || len(key) != len(id.Key) {
		return id, false
	}
	return ID{nhi.ID(tenant), claim, nhi.Digest(key)}, !isUnfinished
}

// ReadCopy reads this server's copy. One that has expired or has a damaged header counts as missing.
func (s *Store) ReadCopy(_ context.Context, req *cretov1.ReadWorkCopyRequest) (*cretov1.ReadWorkCopyResponse, error) {
	resp := new(cretov1.ReadWorkCopyResponse)
	f, err := os.Open(s.path(ID{nhi.ID(req.GetTenant()), req.GetClaim(), nhi.Digest(req.GetKeyId())}))
	if errors.Is(err, fs.ErrNotExist) {
		return resp, nil
	} else if err != nil {
		return nil, err
	}
	defer f.Close()
	if resp.Work = s.describe(f); resp.Work == nil || resp.Work.GetSequence() != req.GetSequence() {
		return resp, nil
	}
	resp.Sealed, err = io.ReadAll(io.NewSectionReader(f, offset(req.GetPart()), sealedSize))
	return resp, err
}

func (s *Store) describe(file io.Reader) *cretov1.SavedWork {
	var h header
	if binary.Read(file, binary.BigEndian, &h) != nil || h.Version != version || h.Size > savedwork.MaxSize {
		return nil
	}
	expires := time.Unix(0, h.Saved).Add(Retention)
	if s.Now().After(expires) {
		return nil
	}
	return &cretov1.SavedWork{
		Sequence: h.Sequence, SavedNs: h.Saved, ExpiresNs: expires.UnixNano(), SizeBytes: h.Size, Final: h.Final, Incomplete: h.Incomplete,
	}
}

// sequenceOf returns which save a file has, or 0.
func (s *Store) sequenceOf(path string) uint64 {
	f, err := os.Open(path)
	if err != nil {
		return 0
	}
	defer f.Close()
	return s.describe(f).GetSequence()
}

// Write stores a part. The last one makes its save replace the earlier one.
func (s *Store) Write(key *Key, req *cretov1.WriteRunWorkRequest) error {
	size := uint64(req.GetPart())*savedwork.PartSize + uint64(len(req.GetData()))
	switch {
	case !req.GetLast() && len(req.GetData()) != savedwork.PartSize, req.GetPart() > 0 && len(req.GetData()) == 0:
		return status.Errorf(codes.InvalidArgument, "part %d has %d bytes", req.GetPart(), len(req.GetData()))
	case size > savedwork.MaxSize:
		return status.Errorf(codes.InvalidArgument, "the saved work exceeds %d MiB", savedwork.MaxSize>>20)
	}
	aead, err := key.cipher()
	if err != nil {
		return err
	}
	path := s.path(key.ID)
	if s.sequenceOf(path) >= req.GetSequence() { // the call is a repeat, or late
		return nil
	}
	sealed := aead.Seal(nil, nil, req.GetData(), position(req.GetSequence(), req.GetPart(), req.GetLast()))
	f, err := s.append(key, fmt.Sprint(path, ".", req.GetSequence()), req.GetPart(), sealed)
	if err != nil {
		return err
	}
	defer f.Close()
	if !req.GetLast() {
		return nil
	}
	h := header{version, req.GetFinal(), req.GetIncomplete(), req.GetSequence(), size, s.Now().UnixNano()}
	if err := errors.Join(binary.Write(io.NewOffsetWriter(f, 0), binary.BigEndian, h), s.touch(f.Name()), f.Sync(), f.Close()); err != nil {
		return err
	}
	if err := s.replace(f.Name(), path, h.Sequence); err != nil {
		return err
	}
	return durable.SyncDir(s.Dir)
}

// append writes a part of an unfinished save, and returns the open file.
func (s *Store) append(key *Key, path string, part uint32, sealed []byte) (*os.File, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	have := sizeOf(path)
	if part > 0 && have < offset(part) {
		return nil, status.Errorf(codes.FailedPrecondition, "this server lacks a part before %d", part)
	}
	growth := max(offset(part)+int64(len(sealed))-have, 0)
	if err := s.checkRoom(key, growth); err != nil {
		s.remove(path)
		return nil, err
	}
	if err := os.MkdirAll(s.Dir, 0o700); err != nil {
		return nil, err
	}
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE, 0o600)
	if err != nil {
		return nil, err
	}
	if s.files == nil {
		s.files = map[string]usage{}
	}
	s.files[path] = usage{key.ID.Tenant, key.Owner, have + growth}
	_, err = f.WriteAt(sealed, offset(part))
	if err = errors.Join(err, binary.Write(io.NewOffsetWriter(f, headerSize), binary.BigEndian, key.Owner), s.touch(path)); err != nil {
		return nil, errors.Join(err, f.Close())
	}
	return f, nil
}

// touch dates a file by the store's clock, with which removeExpired compares it.
func (s *Store) touch(path string) error { return os.Chtimes(path, time.Time{}, s.Now()) }

func (s *Store) replace(finished, path string, sequence uint64) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.sequenceOf(path) >= sequence {
		s.remove(finished)
		return nil
	}
	if err := os.Rename(finished, path); err != nil {
		return err
	}
	s.files[path] = s.files[finished]
	delete(s.files, finished)
	return nil
}

// remove deletes a file. The caller holds the mutex.
func (s *Store) remove(path string) {
	if err := os.Remove(path); err == nil || errors.Is(err, fs.ErrNotExist) {
		delete(s.files, path)
	} else {
		s.Log.Warn("saved work not deleted", "err", err)
	}
}

// sizeOf returns 0 for a missing file.
func sizeOf(path string) int64 {
	info, err := os.Lstat(path)
	if err != nil {
		return 0
	}
	return info.Size()
}

// Run deletes saves that have expired or whose key is erased, until ctx ends.
func (s *Store) Run(ctx context.Context, isErased func(context.Context, ID) bool) error {
	for {
		s.sweep(ctx, isErased)
		if err := ctxtime.Sleep(ctx, sweepInterval); err != nil {
			return err
		}
	}
}

func (s *Store) sweep(ctx context.Context, isErased func(context.Context, ID) bool) {
	for _, id := range s.removeExpired() {
		if isErased(ctx, id) {
			s.mu.Lock()
			s.remove(s.path(id))
			s.mu.Unlock()
		}
	}
}

// removeExpired also counts the files again. It returns the saves that remain.
func (s *Store) removeExpired() (kept []ID) {
	s.mu.Lock()
	defer s.mu.Unlock()
	entries, err := os.ReadDir(s.Dir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		s.Log.Warn("saved work not listed", "err", err)
	}
	s.files = map[string]usage{}
	for _, entry := range entries {
		info, err := entry.Info()
		if err != nil {
			continue
		}
		path := filepath.Join(s.Dir, entry.Name())
		id, finished := parseName(entry.Name())
		s.files[path] = usage{id.Tenant, readOwner(path), info.Size()}
		switch age := s.Now().Sub(info.ModTime()); {
		case age > Retention, !finished && age > uploadTime:
			s.remove(path)
		case finished:
			kept = append(kept, id)
		}
	}
	return kept
}
