package daemon

import (
	"io"
	"sync/atomic"

	"github.com/creto-systems/creto/sandbox/kind"
)

// transfers counts the bytes between a sandbox and its client since the last sample. A part that the
// client sends or asks for again counts again.
type transfers struct{ uploaded, downloaded, output atomic.Uint64 }

func (t *transfers) take() kind.Transfers {
	return kind.Transfers{Uploaded: t.uploaded.Swap(0), Downloaded: t.downloaded.Swap(0), Output: t.output.Swap(0)}
}

// countOutput counts output when it leaves the sandbox, because a client can read it after the
// final sample.
func (s *session) countOutput(w io.Writer) io.Writer { return countingWriter{w, &s.transfers.output} }

type countingWriter struct {
	io.Writer
	total *atomic.Uint64
}

func (w countingWriter) Write(p []byte) (int, error) {
	w.total.Add(uint64(len(p)))
	return w.Writer.Write(p)
}
