package guest

import (
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"sync"
	"sync/atomic"
	"time"
)

// protocolVersion changes with every incompatible change to requests and replies.
const protocolVersion = 2

// A stream is a sequence of frames: a kind, a 32-bit big-endian length and a payload. The first
// frame is a request. Closing the yamux stream ends both directions, so half-close is a frame.
const (
	frameMessage = iota + 1 // a request, reply or File as JSON
	frameData               // standard input or output, file content or TCP payload
	frameStderr
	frameEOF // no more data in this direction

	headerSize = 5
	maxData    = 32 << 10
	maxWrite   = headerSize + maxData // of one yamux frame
	maxMessage = 32 << 10             // from the guest
	maxRequest = 4 << 20              // from the node
)

// Operations. The guest requests the last two.
const (
	opHello   = "hello"
	opStart   = "start"
	opSignal  = "signal"
	opRead    = "read"
	opWrite   = "write"
	opUpload  = "upload"
	opList    = "list"
	opExtract = "extract"
	opPack    = "pack"
	opStat    = "stat"
	opMkdir   = "mkdir"
	opRemove  = "remove"
	opRename  = "rename"
	opChdir   = "chdir"
	opResolve = "resolve"
	opConnect = "connect"
)

type request struct {
	Op       string
	Process  uint64    `json:",omitzero"` // chosen by the node
	Command  *Command  `json:",omitzero"`
	Signal   int       `json:",omitzero"`
	Terminal *Terminal `json:",omitzero"`
	Path     string    `json:",omitzero"`
	Offset   uint64    `json:",omitzero"`
	Mode     uint32    `json:",omitzero"`
	Chunk    Chunk     `json:",omitzero"`
	Name     string    `json:",omitzero"`
	Port     uint16    `json:",omitzero"`

	ID        string `json:",omitzero"` // of a transfer or rename
	NewPath   string `json:",omitzero"`
	Recursive bool   `json:",omitzero"`
	NeedWrite bool   `json:",omitzero"`
}

type reply struct {
	Error    *Error   `json:",omitzero"`
	Version  int      `json:",omitzero"`
	ExitCode int      `json:",omitzero"`
	Count    int      `json:",omitzero"` // bytes or directory entries that follow
	EOF      bool     `json:",omitzero"`
	Allowed  bool     `json:",omitzero"`
	File     File     `json:",omitzero"`
	Path     string   `json:",omitzero"`
	Ports    []uint16 `json:",omitzero"`
}

// stream frames a yamux stream. As a net.Conn it carries the payload of data frames.
type stream struct {
	net.Conn
	closed atomic.Bool

	// The read state survives a timeout, because net/http interrupts reads with deadlines.
	readMu sync.Mutex
	header [headerSize]byte
	filled int    // bytes in header
	unread uint32 // of the current frame's payload
	eof    bool

	writeMu  sync.Mutex
	writeErr error // permanent, because a failed write can leave half a frame
}

// next reads a frame's header. The previous payload must have been read.
func (s *stream) next() (kind byte, err error) {
	n, err := io.ReadFull(s.Conn, s.header[s.filled:])
	if s.filled += n; err != nil {
		return 0, s.explain(err)
	}
	s.filled, s.unread = 0, binary.BigEndian.Uint32(s.header[1:])
	if s.header[0] == frameEOF && s.unread != 0 {
		return 0, errors.New("an end-of-data frame has a payload")
	}
	return s.header[0], nil
}

// payload reads from the current frame, which must have unread bytes.
func (s *stream) payload(p []byte) (int, error) {
	n, err := s.Conn.Read(p[:min(uint64(len(p)), uint64(s.unread))])
	s.unread -= uint32(n)
	return n, s.explain(err)
}

// decode parses the current frame's payload.
func (s *stream) decode(v any, limit uint32) error {
	if s.unread > limit {
		return fmt.Errorf("a message has %d bytes, at most %d are allowed", s.unread, limit)
	}
	raw := make([]byte, s.unread)
	s.unread = 0
	if _, err := io.ReadFull(s.Conn, raw); err != nil {
		return s.explain(err)
	}
	return json.Unmarshal(raw, v)
}

func (s *stream) receive(v any, limit uint32) error {
	kind, err := s.next()
	if err != nil {
		return err
	}
	if kind != frameMessage {
		return fmt.Errorf("got a frame of kind %d, want a message", kind)
	}
	return s.decode(v, limit)
}

func (s *stream) Read(p []byte) (int, error) {
	s.readMu.Lock()
	defer s.readMu.Unlock()
	if s.closed.Load() {
		return 0, net.ErrClosed
	}
	for s.unread == 0 && !s.eof {
		kind, err := s.next()
		if err != nil {
			return 0, err
		}
		if s.eof = kind == frameEOF; !s.eof && kind != frameData {
			s.Close()
			return 0, fmt.Errorf("got a frame of kind %d, want data", kind)
		}
	}
	if s.eof {
		return 0, io.EOF
	}
	return s.payload(p)
}

// explain converts yamux's errors to those of a net.Conn.
func (s *stream) explain(err error) error {
	switch {
	case err == nil:
		return nil
	case s.closed.Load():
		return net.ErrClosed
	case err == io.EOF:
		return io.ErrUnexpectedEOF
	case os.IsTimeout(err):
		return os.ErrDeadlineExceeded
	}
	return err
}

func appendFrame(frames []byte, kind byte, payload []byte) []byte {
	return append(binary.BigEndian.AppendUint32(append(frames, kind), uint32(len(payload))), payload...)
}

func appendMessage(frames []byte, v any) []byte {
	raw, _ := json.Marshal(v) // the protocol's types cannot fail
	return appendFrame(frames, frameMessage, raw)
}

// send writes whole frames.
func (s *stream) send(frames []byte) error {
	s.writeMu.Lock()
	defer s.writeMu.Unlock()
	if s.closed.Load() {
		return net.ErrClosed
	}
	for len(frames) > 0 && s.writeErr == nil {
		n, err := s.Conn.Write(frames[:min(len(frames), maxWrite)])
		frames, s.writeErr = frames[n:], s.explain(err)
	}
	return s.writeErr
}

func (s *stream) Write(p []byte) (n int, err error) {
	var frame []byte
	for n < len(p) {
		chunk := p[n:min(len(p), n+maxData)]
		frame = appendFrame(frame[:0], frameData, chunk)
		if err := s.send(frame); err != nil {
			return n, err
		}
		n += len(chunk)
	}
	return n, nil
}

// CloseWrite ends the data in this direction.
func (s *stream) CloseWrite() error { return s.send(appendFrame(nil, frameEOF, nil)) }

// Close interrupts reads and writes. It does not wait for the other side.
func (s *stream) Close() error {
	if s.interrupt() {
		go s.Conn.Close()
	}
	return nil
}

// interrupt fails all reads and writes from now on, and reports whether it was the first to.
func (s *stream) interrupt() bool {
	first := !s.closed.Swap(true)
	_ = s.Conn.SetDeadline(time.Unix(1, 0))
	return first
}
