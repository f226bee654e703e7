package control

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"

	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/canon"
)

// Magic starts a record file. Frames follow: a type byte, a big-endian 32-bit length and canonical CBOR.
const Magic = "creto-control/v1\n"

// maxFrame is above the largest request with its arguments.
const maxFrame = 4 << 20

// Header is a record's first frame.
type Header struct {
	From      int64  `cbor:"1,keyasint"`
	To        int64  `cbor:"2,keyasint"` // exclusive
	Proof     []byte `cbor:"3,keyasint"` // the event proof of a statement
	Statement []byte `cbor:"4,keyasint"` // its detail
}

// Start precedes the entries of each chain. It is the head before the first of them.
type Start Head

// Entry is a link, with its facts if the Selection takes it.
type Entry struct {
	Link    Link           `cbor:"1,keyasint"`
	Facts   []byte         `cbor:"2,keyasint,omitempty"`
	Payload []byte         `cbor:"3,keyasint,omitempty"` // the encoded event
	Addenda []nhi.Addendum `cbor:"4,keyasint,omitempty"` // a request's arguments and origin
	// Masked stands in for arguments that have credentials. Nothing proves it. It needs MagicV3.
	Masked []byte `cbor:"5,keyasint,omitempty"`
}

// Name is the name of an identity or an account. Nothing proves it.
type Name struct {
	ID   nhi.ID `cbor:"1,keyasint"`
	Name string `cbor:"2,keyasint"`
}

// Frame is a *Header, *Start, *Entry, *Name, *Renamed or *Access.
type Frame interface{ frameType() byte }

func (*Header) frameType() byte { return 'H' }
func (*Start) frameType() byte  { return 'S' }
func (*Entry) frameType() byte  { return 'E' }
func (*Name) frameType() byte   { return 'N' }

// AppendFrame appends an encoded frame to b.
func AppendFrame(b []byte, f Frame) []byte {
	content := canon.MustMarshal(f)
	return append(binary.BigEndian.AppendUint32(append(b, f.frameType()), uint32(len(content))), content...)
}

// ReadFrame reads the next frame. It returns io.EOF at the end of the file.
func ReadFrame(r io.Reader) (Frame, error) {
	var prefix [5]byte
	if _, err := io.ReadFull(r, prefix[:]); err != nil {
		return nil, err
	}
	var frame Frame
	for _, f := range []Frame{new(Entry), new(Name), new(Start), new(Header), new(Renamed), new(Access)} {
		if f.frameType() == prefix[0] {
			frame = f
		}
	}
	size := binary.BigEndian.Uint32(prefix[1:])
	if frame == nil || size > maxFrame {
		return nil, fmt.Errorf("a frame has the type %q and %d bytes", prefix[0], size)
	}
	content := make([]byte, size)
	if _, err := io.ReadFull(r, content); errors.Is(err, io.EOF) {
		return nil, io.ErrUnexpectedEOF
	} else if err != nil {
		return nil, err
	}
	if err := canon.UnmarshalMax(content, frame, maxFrame); err != nil {
		return nil, fmt.Errorf("a frame of type %q is invalid: %v", prefix[0], err) // nothing has proved it, so it is not of a newer format
	}
	return frame, nil
}
