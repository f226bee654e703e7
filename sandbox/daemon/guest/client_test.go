package guest

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"io"
	"net"
	"os"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/yamux"
)

// fakeGuest answers every request but the first with the same bytes.
func fakeGuest(t *testing.T, answer []byte) (*Client, *yamux.Session, net.Conn) {
	near, far := net.Pipe()
	session, err := yamux.Server(far, muxConfig(maxStreams))
	if err != nil {
		t.Fatal(err)
	}
	go func() {
		for frames := appendMessage(nil, reply{Version: protocolVersion}); ; frames = answer {
			conn, err := session.AcceptStream()
			if err != nil {
				return
			}
			s := &stream{Conn: conn}
			if s.receive(new(request), maxRequest) == nil && frames != nil {
				s.send(frames)
				s.Close()
			}
		}
	}()
	c, err := Connect(t.Context(), near)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		c.Close()
		session.Close()
	})
	return c, session, far
}

func muxHeader(kind, flags byte, id, length uint32) []byte {
	return binary.BigEndian.AppendUint32(binary.BigEndian.AppendUint32([]byte{0, kind, 0, flags}, id), length)
}

func TestInvalidFramesCloseTheChannel(t *testing.T) {
	for name, frame := range map[string][]byte{
		"ping":      muxHeader(2, muxSYN, 0, 1),
		"oversized": muxHeader(muxData, 0, 99, maxWrite+1),
	} {
		t.Run(name, func(t *testing.T) {
			c, _, raw := fakeGuest(t, nil)
			raw.Write(frame)
			<-c.Done()
			if _, err := c.ListFiles(t.Context(), ""); !errors.Is(err, ErrClosed) {
				t.Errorf("got %v, want %v", err, ErrClosed)
			}
		})
	}
}

func TestTooManyStreamsCloseTheChannel(t *testing.T) {
	c, session, _ := fakeGuest(t, nil)
	for range 4 * maxStreams {
		if _, err := session.OpenStream(); err != nil {
			break
		}
		if n := c.session.NumStreams(); n > maxStreams {
			t.Fatalf("got %d streams, want at most %d", n, maxStreams)
		}
	}
	if !c.session.IsClosed() {
		t.Error("the channel is still open")
	}
}

func TestInvalidRepliesCloseTheChannel(t *testing.T) {
	one := appendMessage(nil, reply{Count: 1})
	for name, answer := range map[string][]byte{
		"long message":   {frameMessage, 0xff, 0xff, 0xff, 0xff},
		"large count":    appendMessage(nil, reply{Count: 1 << 30}),
		"negative count": appendMessage(nil, reply{Count: -1}),
		"truncated":      one,
		"path as a name": appendMessage(one, File{Name: "../x", Type: "file"}),
	} {
		t.Run(name, func(t *testing.T) {
			c, _, _ := fakeGuest(t, answer)
			if _, err := c.ListFiles(t.Context(), ""); !errors.Is(err, ErrClosed) {
				t.Errorf("ListFiles: got %v, want %v", err, ErrClosed)
			}
			c, _, _ = fakeGuest(t, answer)
			if _, _, err := c.ReadFile(t.Context(), "", 0); !errors.Is(err, ErrClosed) {
				t.Errorf("ReadFile: got %v, want %v", err, ErrClosed)
			}
		})
	}
}

func TestErrorsFromTheGuestAreSanitized(t *testing.T) {
	c, _, _ := fakeGuest(t, appendMessage(nil, reply{Error: &Error{"revoked", "\x1b" + strings.Repeat("x", 2000)}}))
	_, err := c.Start(t.Context(), Command{})
	want := Error{FileError, "\ufffd" + strings.Repeat("x", 1023)}
	if got, ok := errors.AsType[*Error](err); !ok || *got != want {
		t.Errorf("got %#v, want %#v", err, want)
	}
}

func TestCallsHonourContexts(t *testing.T) {
	silent, _, _ := fakeGuest(t, nil)
	unread, _ := net.Pipe()
	for name, call := range map[string]func(context.Context) error{
		"Connect":   func(ctx context.Context) error { _, err := Connect(ctx, unread); return err },
		"Start":     func(ctx context.Context) error { _, err := silent.Start(ctx, Command{}); return err },
		"WriteFile": func(ctx context.Context) error { return silent.WriteFile(ctx, "f", 0, make([]byte, MaxChunk), 0) },
	} {
		ctx, cancel := context.WithTimeout(t.Context(), 20*time.Millisecond)
		if err := call(ctx); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("%s: got %v, want %v", name, err, context.DeadlineExceeded)
		}
		cancel()
	}
	if silent.session.IsClosed() {
		t.Error("a cancelled call closed the channel")
	}
}

func TestReadResumesAfterTimeoutWithinAHeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		near, far := net.Pipe()
		s := &stream{Conn: near}
		go func() {
			frames := appendFrame(appendFrame(nil, frameData, []byte("data")), frameEOF, nil)
			far.Write(frames[:3])
			time.Sleep(2 * time.Second)
			far.Write(frames[3:])
		}()
		s.SetReadDeadline(time.Now().Add(time.Second))
		if _, err := s.Read(make([]byte, 1)); err != os.ErrDeadlineExceeded {
			t.Errorf("got %v, want %v", err, os.ErrDeadlineExceeded)
		}
		s.SetReadDeadline(time.Time{})
		if got, err := io.ReadAll(s); string(got) != "data" || err != nil {
			t.Errorf("got %q, %v, want data", got, err)
		}
	})
}

func FuzzReplies(f *testing.F) {
	f.Add(appendFrame(appendMessage(nil, reply{Count: 2, EOF: true}), frameData, []byte("ab")))
	f.Add(appendMessage(appendMessage(nil, reply{Count: 1}), File{Name: "a", Type: "file"}))
	f.Add(appendMessage(appendFrame(appendMessage(nil, reply{}), frameStderr, []byte("ab")), reply{ExitCode: -1}))
	f.Add(appendMessage(nil, reply{Error: &Error{NoFile, "missing"}}))
	f.Fuzz(func(t *testing.T, answer []byte) {
		answer = append([]byte{}, answer[:min(len(answer), streamWindow)]...)
		typed := func(err error) {
			if _, ok := errors.AsType[*Error](err); err != nil && !ok && !errors.Is(err, ErrClosed) {
				t.Errorf("got %v, want an Error or ErrClosed", err)
			}
		}
		c, _, _ := fakeGuest(t, answer)
		_, _, err := c.ReadFile(t.Context(), "", 0)
		typed(err)
		c, _, _ = fakeGuest(t, answer)
		_, err = c.ListFiles(t.Context(), "")
		typed(err)
		c, _, _ = fakeGuest(t, answer)
		p, err := c.Start(t.Context(), Command{Stdout: io.Discard})
		if typed(err); err == nil {
			code, err := p.Wait(t.Context())
			if typed(err); code < 0 || code > 255 {
				t.Errorf("got exit code %d", code)
			}
		}
	})
}

// FuzzChannel checks that the guard passes only whole frames, unchanged.
func FuzzChannel(f *testing.F) {
	f.Add(append(muxHeader(muxData, muxSYN, 2, 2), "ab"...))
	f.Add(append(muxHeader(muxWindowUpdate, 0, 1, 1<<31), muxHeader(muxData, 0, 1, 5)...))
	f.Add(muxHeader(2, muxSYN, 0, 0))
	f.Fuzz(func(t *testing.T, input []byte) {
		passed, _ := io.ReadAll(guard(struct {
			io.Reader
			io.WriteCloser
		}{Reader: bytes.NewReader(input)}))
		if !bytes.HasPrefix(input, passed) {
			t.Fatalf("got %x, want a prefix of the input", passed)
		}
		for len(passed) > 0 {
			size := muxHeaderSize
			if len(passed) >= size && passed[1] == muxData {
				size += int(binary.BigEndian.Uint32(passed[8:]))
			}
			if size > len(passed) || size > muxHeaderSize+maxWrite || passed[1] > muxWindowUpdate {
				t.Fatalf("got invalid frame %x", passed)
			}
			passed = passed[size:]
		}
	})
}
