package segment

import (
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"sync"

	"github.com/klauspost/compress/zstd"

	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/nhi"
)

const partMagic = "creto-archive-part/v1\n"

// A part extends the frames of a completeness file: a type, a big-endian length, and the content.
const (
	frameLeaf      = 2
	framePayload   = 3 // follows its leaf, or the leaf's detail
	frameDetail    = 4 // follows its leaf
	frameSignature = 5 // precedes the first leaf that cites it

	frameHeaderSize = 5
	digestSize      = len(nhi.Digest{})
)

// Event is a leaf with everything that its evidence needs. It has no addenda.
type Event struct {
	Raw       []byte
	Leaf      *verify.Leaf
	Payload   []byte
	Detail    []byte
	Signature *Signature // nil for a system leaf; the events of a batch share it
	Position  int        // in Signature.Digests
}

// Signature is a signature and the payload digests that it covers.
type Signature struct {
	Key     nhi.KeyID
	Batch   bool
	Bytes   []byte
	Digests []nhi.Digest
}

var encoder = sync.OnceValues(func() (*zstd.Encoder, error) {
	return zstd.NewWriter(nil, zstd.WithEncoderConcurrency(1), zstd.WithWindowSize(1<<20))
})

var decoder = sync.OnceValues(func() (*zstd.Decoder, error) {
	return zstd.NewReader(nil, zstd.WithDecoderMaxMemory(MaxObjectBytes))
})

// PartWriter builds a part from events in log order. The zero value is an empty part.
type PartWriter struct {
	frames     []byte
	signatures map[nhi.Digest]bool
	events     uint64
}

// Add appends an event and returns how many uncompressed bytes that took.
func (w *PartWriter) Add(e *Event) int {
	if w.signatures == nil {
		w.frames, w.signatures = []byte(partMagic), make(map[nhi.Digest]bool)
	}
	before := len(w.frames)
	if e.Signature != nil && !w.signatures[e.Leaf.Signature] {
		w.signatures[e.Leaf.Signature] = true
		w.frame(frameSignature, e.Signature.encode())
	}
	w.frame(frameLeaf, e.Raw)
	if len(e.Detail) > 0 {
		w.frame(frameDetail, e.Detail)
	}
	w.frame(framePayload, e.Payload)
	w.events++
	return len(w.frames) - before
}

func (w *PartWriter) frame(frameType byte, content []byte) {
	w.frames = append(binary.BigEndian.AppendUint32(append(w.frames, frameType), uint32(len(content))), content...)
}

// Events returns the number of added events.
func (w *PartWriter) Events() uint64 { return w.events }

// Encode returns the compressed object.
func (w *PartWriter) Encode() ([]byte, error) {
	enc, err := encoder()
	if err != nil {
		return nil, err
	}
	return enc.EncodeAll(w.frames, nil), nil
}

// Describe returns the description of an object, or ErrChanged if it does not hold exactly the added
// events. Objects of other releases can be compressed differently.
func (w *PartWriter) Describe(class uint8, object []byte) (Part, error) {
	if frames, err := decompress(object); err != nil || !bytes.Equal(frames, w.frames) {
		return Part{}, ErrChanged
	}
	return Part{Class: class, Events: w.events, Size: uint64(len(object)), SHA256: sha256.Sum256(object)}, nil
}

func decompress(object []byte) ([]byte, error) {
	dec, err := decoder()
	if err != nil {
		return nil, err
	}
	return dec.DecodeAll(object, nil)
}

// DecodePart returns the events of an object in log order, and their uncompressed size. It checks
// each payload, detail and signature against the digest in its leaf.
func DecodePart(object []byte) (events []Event, size int, err error) {
	frames, err := decompress(object)
	if err != nil {
		return nil, 0, fmt.Errorf("decompress part: %w", err)
	}
	if events, err = decodeFrames(frames); err != nil {
		return nil, 0, fmt.Errorf("decode part: %w", err)
	}
	return events, len(frames), nil
}

// frameReader consumes frames from the front.
type frameReader []byte

// next returns the content of the next frame if it is complete and has the type.
func (r *frameReader) next(frameType byte) ([]byte, bool) {
	b := *r
	if len(b) < frameHeaderSize || b[0] != frameType {
		return nil, false
	}
	end := frameHeaderSize + uint64(binary.BigEndian.Uint32(b[1:]))
	if end > uint64(len(b)) {
		return nil, false
	}
	*r = b[end:]
	return b[frameHeaderSize:end:end], true
}

func decodeFrames(frames []byte) (events []Event, err error) {
	rest, ok := bytes.CutPrefix(frames, []byte(partMagic))
	if !ok {
		return nil, errors.New("not an archive part, or one from a newer release")
	}
	signatures := make(map[nhi.Digest]*Signature)
	for r := frameReader(rest); len(r) > 0; {
		if content, ok := r.next(frameSignature); ok {
			signature, err := decodeSignature(content)
			if err != nil {
				return nil, err
			}
			signatures[sha256.Sum256(signature.Bytes)] = signature
		}
		e, err := r.event(signatures)
		if err != nil {
			return nil, fmt.Errorf("event %d: %w", len(events)+1, err)
		}
		if n := len(events); n == MaxLeaves || n > 0 && e.Leaf.Index <= events[n-1].Leaf.Index {
			return nil, fmt.Errorf("leaf %d is out of order, or one too many", e.Leaf.Index)
		}
		events = append(events, e)
	}
	return events, nil
}

func (r *frameReader) event(signatures map[nhi.Digest]*Signature) (e Event, err error) {
	e.Raw, _ = r.next(frameLeaf)
	if e.Leaf, err = verify.DecodeLeaf(e.Raw); err != nil {
		return e, err
	}
	e.Detail, _ = r.next(frameDetail)
	if len(e.Detail) > 0 && sha256.Sum256(e.Detail) != e.Leaf.Outcome.Detail {
		return e, errors.New("the detail does not match the leaf")
	}
	var ok bool
	if e.Payload, ok = r.next(framePayload); !ok || nhi.PayloadDigest(e.Payload) != e.Leaf.Payload {
		return e, errors.New("the payload is missing or does not match the leaf")
	}
	if e.Leaf.Signature == (nhi.Digest{}) {
		return e, nil
	}
	if e.Signature = signatures[e.Leaf.Signature]; e.Signature == nil {
		return e, errors.New("the signature is missing or does not match the leaf")
	}
	if e.Position = slices.Index(e.Signature.Digests, e.Leaf.Payload); e.Position < 0 {
		return e, errors.New("the signature does not cover the payload")
	}
	return e, nil
}

// encode returns key ID ‖ batch flag ‖ signature length ‖ signature ‖ payload digests.
func (s *Signature) encode() []byte {
	b := append(slices.Clone(s.Key[:]), 0)
	if s.Batch {
		b[len(s.Key)] = 1
	}
	b = append(binary.BigEndian.AppendUint32(b, uint32(len(s.Bytes))), s.Bytes...)
	for i := range s.Digests {
		b = append(b, s.Digests[i][:]...)
	}
	return b
}

func decodeSignature(b []byte) (*Signature, error) {
	const flag, fixed = len(nhi.KeyID{}), len(nhi.KeyID{}) + 1 + 4
	if len(b) < fixed || b[flag] > 1 {
		return nil, errors.New("malformed signature frame")
	}
	n, rest := uint64(binary.BigEndian.Uint32(b[flag+1:])), b[fixed:]
	if n == 0 || n >= uint64(len(rest)) || len(rest[n:])%digestSize != 0 || len(rest[n:]) > nhi.MaxBatch*digestSize {
		return nil, errors.New("malformed signature frame")
	}
	s := &Signature{Key: nhi.KeyID(b[:flag]), Batch: b[flag] == 1, Bytes: rest[:n:n]}
	for digest := range slices.Chunk(rest[n:], digestSize) {
		s.Digests = append(s.Digests, nhi.Digest(digest))
	}
	return s, nil
}
