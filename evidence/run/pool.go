package run

import (
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"slices"
	"sync"
)

// Nested is a file that is stored as ranges of Evidence.Pool. Each range is a start and an end, as
// big-endian 32-bit integers. Proofs share the ranges of their checkpoints, keys and chains.
type Nested []byte

const rangeSize = 8

var errRange = errors.New("a nested file has an invalid range")

// Open returns the bytes of a nested file.
func (e *Evidence) Open(n Nested) ([]byte, error) {
	if len(n)%rangeSize != 0 {
		return nil, errRange
	}
	var parts [][]byte
	size := 0
	for r := range slices.Chunk(n, rangeSize) {
		start, end := binary.BigEndian.Uint32(r), binary.BigEndian.Uint32(r[4:])
		if start >= end || end > uint32(len(e.Pool)) {
			return nil, errRange
		}
		size += int(end - start)
		if size > maxFile {
			return nil, errTooLarge
		}
		parts = append(parts, e.Pool[start:end])
	}
	return slices.Concat(parts...), nil
}

// pool stores each distinct chunk of the nested files once. It is safe for concurrent use.
type pool struct {
	mu     sync.Mutex
	data   []byte
	starts map[[sha256.Size]byte]uint32
}

func newPool() *pool { return &pool{starts: map[[sha256.Size]byte]uint32{}} }

func (p *pool) add(file []byte) (Nested, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	var n Nested
	var end uint32
	for len(file) > 0 {
		chunk := firstChunk(file)
		file = file[len(chunk):]
		digest := sha256.Sum256(chunk)
		start, ok := p.starts[digest]
		if !ok {
			start = uint32(len(p.data))
			p.starts[digest] = start
			p.data = append(p.data, chunk...)
		}
		if len(n) > 0 && start == end {
			n = n[:len(n)-4] // extend the last range
		} else {
			n = binary.BigEndian.AppendUint32(n, start)
		}
		end = start + uint32(len(chunk))
		n = binary.BigEndian.AppendUint32(n, end)
	}
	if len(p.data) > maxFile {
		return nil, errTooLarge
	}
	return n, nil
}

// firstChunk is content-defined chunking: a hash of the last four bytes decides where to cut, so
// equal data gives equal chunks at any offset. Chunks have about 160 bytes.
func firstChunk(b []byte) []byte {
	const (
		minChunk   = 32
		multiplier = 0x9e3779b1 // Fibonacci hashing
	)
	for i := minChunk; i < len(b); i++ {
		if binary.BigEndian.Uint32(b[i-4:])*multiplier>>25 == 1 {
			return b[:i]
		}
	}
	return b
}
