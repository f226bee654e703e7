package transfer

import (
	"bytes"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/canon"
)

// Bounds of a manifest.
const (
	ChunkSize     = 1 << 20   // bytes; the last chunk of a file is shorter
	MaxManifest   = 64 << 20  // bytes of its encoding in version 1
	MaxManifestV2 = 256 << 20 // the same in version 2: about four million files
	maxFileSize   = 256 << 30 // bytes
	maxNameBytes  = 64
)

// Bounds of version 1, which is all that release 0.6 reads: state of about 2 TiB. Tests lower them.
var maxV1Bytes, maxFiles = MaxManifest, 100_000

// PinID names a pinned copy on the node that holds it.
type PinID [16]byte

// Manifest describes a pinned copy of a node's state.
type Manifest struct {
	V         uint8      `cbor:"1,keyasint"` // 1, or 2 for state that is too large for version 1
	Pin       PinID      `cbor:"2,keyasint"`
	Cluster   string     `cbor:"3,keyasint"`
	LedgerID  nhi.Digest `cbor:"4,keyasint"`
	Index     uint64     `cbor:"5,keyasint"` // Raft index of the last command in the state
	Term      uint64     `cbor:"6,keyasint"`
	Epoch     uint64     `cbor:"7,keyasint"`
	SpineRoot nhi.Digest `cbor:"8,keyasint"`
	Active    uint32     `cbor:"9,keyasint"`
	StateHash nhi.Digest `cbor:"10,keyasint"`
	// Configurations are the memberships, as the state keeps them.
	Configurations []byte `cbor:"11,keyasint"`
	Files          []File `cbor:"12,keyasint"`
	// Pages is how version 2 encodes Files, because decoders limit the length of an array.
	Pages [][]File `cbor:"13,keyasint,omitempty"`
}

// File is one file of the state.
type File struct {
	Name string     `cbor:"1,keyasint"`
	Size uint64     `cbor:"2,keyasint"`
	Sum  nhi.Digest `cbor:"3,keyasint"` // SHA-256 of the content
	// Chunks are the SHA-256 of each ChunkSize bytes of it, one after another. Version 2 has none.
	Chunks []byte `cbor:"4,keyasint"`
}

// chunks is how many chunks a file of size bytes has.
func chunks(size uint64) int { return int((size + ChunkSize - 1) / ChunkSize) }

// span returns offset and length of a chunk.
func (f *File) span(i int) (off int64, n int) {
	off = int64(i) * ChunkSize
	return off, int(min(ChunkSize, int64(f.Size)-off))
}

// holds reports whether b is known to be the chunk.
func (f *File) holds(i int, b []byte) bool {
	if len(f.Chunks) == 0 {
		return false
	}
	sum := sha256.Sum256(b)
	return bytes.Equal(sum[:], f.Chunks[i*sha256.Size:(i+1)*sha256.Size])
}

// Bytes is the size of all files.
func (m *Manifest) Bytes() (n uint64) {
	for _, f := range m.Files {
		n += f.Size
	}
	return n
}

// Encode returns the canonical encoding.
func (m *Manifest) Encode() ([]byte, error) {
	wire := *m
	if m.V == 2 {
		wire.Files = nil
	}
	return canon.Marshal(&wire)
}

// encodeToFit returns the encoding of version 1 if that can describe the state, so that released
// nodes can take it. Otherwise it changes m to version 2.
func (m *Manifest) encodeToFit() ([]byte, error) {
	if len(m.Files) <= maxFiles && chunks(m.Bytes()) <= maxV1Bytes/sha256.Size {
		if b, err := m.Encode(); err != nil || len(b) <= maxV1Bytes {
			return b, err
		}
	}
	for i := range m.Files {
		m.Files[i].Chunks = nil
	}
	m.V, m.Pages = 2, slices.Collect(slices.Chunk(m.Files, maxFiles))
	return m.Encode()
}

// DecodeManifest parses a manifest strictly, with names that stay inside a directory.
func DecodeManifest(b []byte) (*Manifest, error) {
	m := new(Manifest)
	if err := canon.UnmarshalMax(b, m, MaxManifestV2); err != nil {
		return nil, refuse("manifest does not parse: %v", err)
	}
	known, hashSize := m.V == 1 && len(m.Files) <= maxFiles && len(m.Pages) == 0, sha256.Size
	if m.V == 2 && len(m.Files) == 0 {
		known, hashSize, m.Files = true, 0, slices.Concat(m.Pages...)
	}
	if !known || m.Index == 0 || m.Term == 0 || len(m.Cluster) > 256 || len(m.Files) == 0 {
		return nil, refuse("manifest of version %d with %d files", m.V, len(m.Files))
	}
	seen := make(map[string]bool, len(m.Files))
	for i := range m.Files {
		f := &m.Files[i]
		if !plain(f.Name) || seen[f.Name] {
			return nil, refuse("file name %q", f.Name)
		}
		if f.Size > maxFileSize || len(f.Chunks) != chunks(f.Size)*hashSize {
			return nil, refuse("file %s of %d bytes with %d bytes of chunks", f.Name, f.Size, len(f.Chunks))
		}
		seen[f.Name] = true
	}
	return m, nil
}

// plain reports whether a name is one that the store gives to files.
func plain(name string) bool {
	if name == "" || len(name) > maxNameBytes || name[0] == '.' || name[0] == '-' {
		return false
	}
	return strings.Trim(name, "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789.-_") == ""
}

// describe reads all files of a copy.
func describe(dir string, info ledger.CheckpointInfo) (*Manifest, error) {
	m := &Manifest{
		V: 1, Cluster: info.Cluster, LedgerID: info.LedgerID, Index: info.Index, Term: info.Term, Epoch: info.Epoch, SpineRoot: info.SpineRoot,
		Active: info.Active, StateHash: info.StateHash, Configurations: info.Configurations,
	}
	entries, err := os.ReadDir(dir)
	if err != nil {
		return nil, fmt.Errorf("list copy: %w", err)
	}
	for _, e := range entries {
		if !e.Type().IsRegular() || e.Name() == "LOCK" {
			continue
		}
		f, err := describeFile(filepath.Join(dir, e.Name()))
		if err != nil {
			return nil, err
		}
		f.Name = e.Name()
		m.Files = append(m.Files, f)
	}
	slices.SortFunc(m.Files, func(a, b File) int { return strings.Compare(a.Name, b.Name) })
	return m, nil
}

func describeFile(path string) (f File, err error) {
	r, err := os.Open(path)
	if err != nil {
		return f, fmt.Errorf("read copy: %w", err)
	}
	defer r.Close()
	whole, buf := sha256.New(), make([]byte, ChunkSize)
	for {
		n, err := io.ReadFull(r, buf)
		if n > 0 {
			whole.Write(buf[:n])
			sum := sha256.Sum256(buf[:n])
			f.Chunks = append(f.Chunks, sum[:]...)
			f.Size += uint64(n)
		}
		if errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) {
			break
		}
		if err != nil {
			return f, fmt.Errorf("read copy: %w", err)
		}
	}
	whole.Sum(f.Sum[:0])
	return f, nil
}

// matches refuses state that is not what its manifest says.
func (m *Manifest) matches(info ledger.CheckpointInfo) error {
	is := Manifest{
		Cluster: info.Cluster, LedgerID: info.LedgerID, Index: info.Index, Term: info.Term, Epoch: info.Epoch, SpineRoot: info.SpineRoot,
		Active: info.Active, StateHash: info.StateHash,
	}
	if is.Cluster != m.Cluster || is.LedgerID != m.LedgerID || is.Index != m.Index || is.Term != m.Term || is.Epoch != m.Epoch ||
		is.SpineRoot != m.SpineRoot || is.Active != m.Active || is.StateHash != m.StateHash || !bytes.Equal(info.Configurations, m.Configurations) {
		return refuse("the state is that of ledger %x at entry %d with hash %x, its manifest says ledger %x, entry %d, hash %x",
			is.LedgerID[:8], is.Index, is.StateHash[:8], m.LedgerID[:8], m.Index, m.StateHash[:8])
	}
	return nil
}

// ErrRefused is what state that must not be taken matches.
var ErrRefused = errors.New("state is refused")

func refuse(format string, args ...any) error {
	return fmt.Errorf("%w: %s", ErrRefused, fmt.Sprintf(format, args...))
}
