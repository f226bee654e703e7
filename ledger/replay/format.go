// Package replay stores a ledger's committed commands as signed files, and applies them to a backup.
//
// Apply is deterministic, and the state hash rolls over everything that it writes. So a file needs
// no link to the one before it: if its commands lead to its state hash, the state before them was
// the writer's. Files may overlap.
//
// The package checks signatures. The caller decides whose keys to trust.
package replay

import (
	"bufio"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"hash"
	"io"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/internal/store"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/canon"
)

// A file is the magic and then frames: a type, a big-endian u32 length, and the bytes. The header
// comes first. The signature comes last, and covers the SHA-256 of all bytes before its frame.
const (
	magic                        = "creto-commands/v1\n"
	signatureContext nhi.Context = "creto/commands/v1"

	frameHeader    = 'H'
	frameSkip      = 'K' // an encoded ledger.SignedSkip
	frameErasure   = 'X' // slot (u32), leaf (u64)
	frameEntry     = 'E' // index (u64), term (u64), command
	frameSignature = 'S'

	maxFrame = 4 << 20
)

// ErrDamaged means that a file is not what a node has signed.
var ErrDamaged = errors.New("the log object is malformed or damaged")

// Header describes the commands after From through To, and the state that they lead to.
type Header struct {
	V         uint64     `cbor:"1,keyasint"` // 1
	LedgerID  nhi.Digest `cbor:"2,keyasint"`
	Restore   string     `cbor:"3,keyasint"` // identifies the last restore or recovery, if there was one
	Node      nhi.ID     `cbor:"4,keyasint"`
	Suite     nhi.Suite  `cbor:"5,keyasint"`
	Public    []byte     `cbor:"6,keyasint"`
	From      uint64     `cbor:"7,keyasint"` // Raft index; equal to To in a file that starts a log
	To        uint64     `cbor:"8,keyasint"`
	Command   nhi.Digest `cbor:"9,keyasint"` // SHA-256 of the command at To; zero if the node lacked it
	StateHash nhi.Digest `cbor:"10,keyasint"`
	Epoch     uint64     `cbor:"11,keyasint"` // size of the spine
	SpineRoot nhi.Digest `cbor:"12,keyasint"`
	Time      int64      `cbor:"13,keyasint"` // the last stamp, ns
	Created   int64      `cbor:"14,keyasint"` // ns; everything that was committed before it is in the state
}

// Erasure names a leaf whose addenda were erased. The highest index stands for the whole tenant.
type Erasure struct {
	Slot uint32
	Leaf uint64
}

// File is the content of a file, except for its commands.
type File struct {
	Header
	Key   nhi.KeyID // of the signature; set by Read
	Skips [][]byte  // the admins' orders to skip some of the commands
	// Erasures are those that the commands made. They can be repeated without the commands.
	Erasures []Erasure
}

// Describe returns the file that leads from an index to a snapshot. The caller adds Restore, Node,
// Command and Created. skips are all orders that the node has.
func Describe(s *ledger.Snapshot, from uint64, skips [][]byte) (*File, error) {
	spine, err := s.Head(ledger.SpineSlot)
	if err != nil {
		return nil, err
	}
	f := &File{Header: Header{
		V: 1, LedgerID: s.LedgerID(), From: from, To: s.Index(), StateHash: s.StateHash(), Epoch: s.Epoch(), SpineRoot: spine.Root, Time: s.Time(),
	}}
	for _, raw := range skips {
		_, order, err := ledger.DecodeSignedSkip(raw)
		if err != nil {
			return nil, err
		}
		if f.From < order.Index && order.Index <= f.To {
			f.Skips = append(f.Skips, raw)
		}
	}
	return f, s.Rows().Each(store.PurgeKey(nil, f.From+1, 0, 0), store.PurgeKey(nil, f.To+1, 0, 0), func(key, _ []byte) error {
		var mark store.PurgeMark
		if len(key) != store.RowPrefix+len(mark) {
			return store.Corrupt("purge key of %d bytes", len(key))
		}
		mark = store.PurgeMark(key[store.RowPrefix:])
		slot, leaf := mark.Erasure()
		f.Erasures = append(f.Erasures, Erasure{slot, leaf})
		return nil
	})
}

// Write writes and signs a file. commands must call its argument with each command, in order.
func Write(w io.Writer, f *File, signer nhi.Signer, commands func(add func(ledger.Entry) error) error) error {
	f.Suite, f.Public = signer.Public().Suite(), signer.Public().Bytes()
	header, err := canon.Marshal(&f.Header)
	if err != nil {
		return err
	}
	sum, buffered := sha256.New(), bufio.NewWriter(w) // it keeps its first error for Flush
	out := io.MultiWriter(sum, buffered)
	frame := func(kind byte, head, body []byte) error {
		start := binary.BigEndian.AppendUint32([]byte{kind}, uint32(len(head)+len(body)))
		_, _ = out.Write(append(start, head...))
		_, err := out.Write(body)
		return err
	}
	_, _ = io.WriteString(out, magic)
	_ = frame(frameHeader, nil, header)
	for _, order := range f.Skips {
		_ = frame(frameSkip, nil, order)
	}
	for _, e := range f.Erasures {
		_ = frame(frameErasure, binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint32(nil, e.Slot), e.Leaf), nil)
	}
	err = commands(func(e ledger.Entry) error {
		return frame(frameEntry, binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(nil, e.Index), e.Term), e.Data)
	})
	if err != nil {
		return err
	}
	signature, err := signer.Sign(signatureContext, sum.Sum(nil))
	if err != nil {
		return err
	}
	_ = frame(frameSignature, nil, signature)
	return buffered.Flush()
}

// Read reads a file and checks its signature. visit can be nil; it gets each command before the
// signature is checked. An error of r or of visit is returned as it is. Others match [ErrDamaged].
func Read(r io.Reader, visit func(ledger.Entry) error) (*File, error) {
	in := &reader{r: bufio.NewReader(r), sum: sha256.New()}
	f, key, err := in.header()
	if err != nil {
		return nil, err
	}
	for last := f.From; ; {
		signed := in.sum.Sum(nil)
		switch kind, body, err := in.frame(); {
		case err != nil:
			return nil, err
		case kind == frameSkip && len(f.Skips) < ledger.MaxSkips:
			f.Skips = append(f.Skips, body)
		case kind == frameErasure && len(body) == 12:
			f.Erasures = append(f.Erasures, Erasure{binary.BigEndian.Uint32(body), binary.BigEndian.Uint64(body[4:])})
		case kind == frameEntry && len(body) >= 16:
			e := ledger.Entry{Index: binary.BigEndian.Uint64(body), Term: binary.BigEndian.Uint64(body[8:]), Data: body[16:]}
			if e.Index <= last || e.Index > f.To {
				return nil, damaged("entry %d is out of order", e.Index)
			}
			if last = e.Index; visit != nil {
				if err := visit(e); err != nil {
					return nil, err
				}
			}
		case kind != frameSignature || last != f.To:
			return nil, damaged("frame %q is out of place", kind)
		case key.Verify(signatureContext, signed, body) != nil:
			return nil, damaged("its signature is invalid")
		default:
			return f, in.end()
		}
	}
}

func damaged(format string, args ...any) error {
	return fmt.Errorf("%w: %s", ErrDamaged, fmt.Sprintf(format, args...))
}

type reader struct {
	r   *bufio.Reader
	sum hash.Hash
}

// next reads n bytes. It does not use io.ReadFull, whose error for a short file is also that of an
// interrupted download.
func (in *reader) next(n int) ([]byte, error) {
	b := make([]byte, n)
	for done := 0; done < n; {
		k, err := in.r.Read(b[done:])
		if done += k; done < n && err == io.EOF {
			return nil, damaged("it ends early")
		} else if done < n && err != nil {
			return nil, err
		}
	}
	in.sum.Write(b)
	return b, nil
}

func (in *reader) frame() (kind byte, body []byte, err error) {
	head, err := in.next(5)
	if err != nil {
		return 0, nil, err
	}
	n := binary.BigEndian.Uint32(head[1:])
	if n > maxFrame {
		return 0, nil, damaged("a frame has %d bytes", n)
	}
	body, err = in.next(int(n))
	return head[0], body, err
}

func (in *reader) header() (*File, *nhi.PublicKey, error) {
	start, err := in.next(len(magic))
	if err != nil {
		return nil, nil, err
	}
	if string(start) != magic {
		return nil, nil, damaged("its format is unknown")
	}
	kind, body, err := in.frame()
	if err != nil {
		return nil, nil, err
	}
	f := new(File)
	if kind != frameHeader || canon.UnmarshalMax(body, &f.Header, 64<<10) != nil || f.V != 1 {
		return nil, nil, damaged("its header is invalid")
	}
	key, err := nhi.ParsePublicKey(f.Suite, f.Public)
	if err != nil {
		return nil, nil, damaged("its key is invalid: %v", err)
	}
	f.Key = key.ID()
	return f, key, nil
}

func (in *reader) end() error {
	switch _, err := in.r.ReadByte(); err {
	case io.EOF:
		return nil
	case nil:
		return damaged("data follows its signature")
	default:
		return err
	}
}
