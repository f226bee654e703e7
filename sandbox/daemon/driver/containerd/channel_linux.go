package containerd

import (
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"time"

	"golang.org/x/sys/unix"
)

// fifos are the node's ends of a task's standard streams. Input and output are the channel.
type fifos struct {
	stdin, stdout, stderr *os.File
	// spareReader keeps stdout open until the task is created, even after Close. runc's shim would
	// otherwise block when it opens the FIFO.
	spareReader *os.File
}

// newFIFOs opens each FIFO in both directions, so that neither the node nor the shim waits for the
// other. A read therefore never sees the end of the file: call Close when the task has exited.
func newFIFOs(dir string) (*fifos, error) {
	for _, name := range []string{"stdin", "stdout", "stderr"} {
		if err := unix.Mkfifo(filepath.Join(dir, name), 0o600); err != nil {
			return nil, fmt.Errorf("create the FIFO for %s: %w", name, err)
		}
	}
	var files []*os.File
	for _, name := range []string{"stdin", "stdout", "stderr", "stdout"} {
		file, err := os.OpenFile(filepath.Join(dir, name), os.O_RDWR, 0)
		if err != nil {
			for _, file := range files {
				file.Close()
			}
			return nil, err
		}
		files = append(files, file)
	}
	return &fifos{stdin: files[0], stdout: files[1], stderr: files[2], spareReader: files[3]}, nil
}

func (f *fifos) Read(b []byte) (int, error)  { return f.stdout.Read(b) }
func (f *fifos) Write(b []byte) (int, error) { return f.stdin.Write(b) }

// Close closes the channel, and interrupts its reads and writes. It can be repeated.
func (f *fifos) Close() error {
	f.stdin.Close()
	f.stdout.Close()
	return nil
}

// captureStderr drains standard error. Call finish after the task's exit, to close the FIFO and
// get the beginning of the text as one line.
func (f *fifos) captureStderr() (finish func() string) {
	text := make(chan []byte, 1)
	go func() {
		defer f.stderr.Close()
		first, _ := io.ReadAll(io.LimitReader(f.stderr, 512)) // the deadline ends both reads
		_, _ = io.Copy(io.Discard, f.stderr)
		text <- first
	}()
	return func() string {
		_ = f.stderr.SetReadDeadline(time.Now().Add(10 * time.Millisecond))
		return strings.Join(strings.Fields(strings.ToValidUTF8(string(<-text), "")), " ")
	}
}
