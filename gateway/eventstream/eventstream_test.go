package eventstream

import (
	"bytes"
	"errors"
	"io"
	"slices"
	"testing"
	"testing/iotest"
)

var samples = []Message{
	{Type: Event, Name: "chunk", Payload: []byte(`{"bytes":"e30="}`)},
	{Type: Event, Name: "empty"},
	{Type: Exception, Name: "throttlingException", Payload: []byte(`{"message":"slow down"}`)},
	{Type: Error, Name: "InternalError", Payload: []byte("it broke")},
}

func encode(t testing.TB, messages ...Message) []byte {
	var stream bytes.Buffer
	for _, m := range messages {
		if err := Write(&stream, m); err != nil {
			t.Fatal(err)
		}
	}
	return stream.Bytes()
}

func TestRoundTrip(t *testing.T) {
	r := NewReader(iotest.DataErrReader(iotest.OneByteReader(bytes.NewReader(encode(t, samples...)))), 1024)
	for _, want := range samples {
		got, err := r.Next()
		if err != nil || got.Type != want.Type || got.Name != want.Name ||
			!bytes.Equal(got.Payload, want.Payload) || !bytes.Equal(got.Frame, encode(t, want)) {
			t.Fatalf("got %q, %v, want %q", got, err, want)
		}
	}
	if _, err := r.Next(); err != io.EOF {
		t.Errorf("at the end: %v", err)
	}
}

func TestDamagedFrames(t *testing.T) {
	frame := encode(t, samples[0])
	check := func(name string, src io.Reader, limit int, want error) {
		t.Helper()
		if _, err := NewReader(src, limit).Next(); !errors.Is(err, want) || errors.Is(err, io.EOF) {
			t.Errorf("%s: got %v, want %v", name, err, want)
		}
	}
	for i := range frame {
		changed := slices.Clone(frame)
		changed[i] ^= 1
		check("changed bit", bytes.NewReader(changed), 1024, ErrMalformed)
		if i > 0 {
			check("cut", bytes.NewReader(frame[:i]), 1024, io.ErrUnexpectedEOF)
		}
	}
	check("at the limit", bytes.NewReader(frame), len(frame), nil)
	check("over the limit", bytes.NewReader(frame[:preludeSize]), len(frame)-1, ErrTooLarge)
	check("JSON", bytes.NewBufferString(`{"message":"not a stream"}`), 1024, ErrMalformed)
	check("source error", iotest.ErrReader(io.ErrClosedPipe), 1024, io.ErrClosedPipe)
}

func FuzzReader(f *testing.F) {
	f.Add(encode(f, samples...))
	f.Fuzz(func(t *testing.T, stream []byte) {
		r, rest := NewReader(bytes.NewReader(stream), 1024), stream
		for {
			m, err := r.Next()
			if err != nil {
				if (err == io.EOF) != (len(rest) == 0) {
					t.Fatalf("%v with %d bytes left", err, len(rest))
				}
				return
			}
			var ok bool
			if rest, ok = bytes.CutPrefix(rest, m.Frame); !ok {
				t.Fatal("the frame is not the next part of the stream")
			}
		}
	})
}
