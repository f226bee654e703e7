package guest

import (
	"bufio"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"sync/atomic"
	"time"

	"github.com/hashicorp/yamux"
)

const (
	maxCalls   = 16 // concurrent file operations, and concurrent signals
	maxLookups = 16 // concurrent DNS lookups

	// maxStreams leaves room for streams that only one side has closed yet. A stream buffers at
	// most streamWindow bytes, which bounds the memory that a guest can occupy in the node.
	maxStreams   = MaxCommands + MaxConnections + 2*maxCalls + maxLookups + 80
	streamWindow = 256 << 10
)

func muxConfig(backlog int) *yamux.Config {
	c := yamux.DefaultConfig()
	c.AcceptBacklog = backlog
	c.MaxStreamWindowSize = streamWindow
	c.EnableKeepAlive = false // an idle sandbox must use no CPU
	c.StreamOpenTimeout = 0
	c.StreamCloseTimeout = 0                   // it would discard data that a slow reader has yet to read
	c.ConnectionWriteTimeout = 5 * time.Minute // a busy guest with a small CPU quota is slow
	c.LogOutput = io.Discard
	return c
}

// The parts of yamux's frame header that guardedChannel reads.
const (
	muxHeaderSize   = 12
	muxData         = 0
	muxWindowUpdate = 1
	muxSYN          = 1
)

// guardedChannel checks the guest's yamux frames before yamux sees them. yamux does not limit
// streams, starts a goroutine for each ping, and holds a stream's lock while it waits for the rest
// of a frame.
type guardedChannel struct {
	io.ReadWriteCloser
	in      *bufio.Reader
	session atomic.Pointer[yamux.Session]
	ready   int // checked bytes at the start of in
}

func guard(channel io.ReadWriteCloser) *guardedChannel {
	return &guardedChannel{ReadWriteCloser: channel, in: bufio.NewReaderSize(channel, muxHeaderSize+maxWrite)}
}

func (g *guardedChannel) Read(p []byte) (int, error) {
	if g.ready == 0 {
		if err := g.checkFrame(); err != nil {
			return 0, err
		}
	}
	n, err := g.in.Read(p[:min(len(p), g.ready)])
	g.ready -= n
	return n, err
}

func (g *guardedChannel) checkFrame() error {
	header, err := g.in.Peek(muxHeaderSize)
	if err != nil {
		return err
	}
	var length uint32
	switch header[1] {
	case muxData:
		length = binary.BigEndian.Uint32(header[8:])
	case muxWindowUpdate:
	default:
		return fmt.Errorf("the guest sent a frame of type %d", header[1])
	}
	if length > maxWrite {
		return fmt.Errorf("the guest sent a frame of %d bytes", length)
	}
	if s := g.session.Load(); header[3]&muxSYN != 0 && s != nil && s.NumStreams() >= maxStreams {
		return errors.New("the guest opened too many streams")
	}
	frame, err := g.in.Peek(muxHeaderSize + int(length))
	if err == nil {
		g.ready = len(frame)
	}
	return err
}
