package evidence

import (
	"context"
	"encoding/hex"
	"errors"
	"hash"
	"io"
	"os"
)

// Progress receives the amount of work done so far. The total is 0 if it is unknown.
type Progress func(done, total uint64)

// input counts and hashes the bytes that are read, and stops when its context is canceled.
type input struct {
	ctx      context.Context
	r        io.Reader
	hash     hash.Hash
	progress Progress
	size     int64 // 0 if unknown
	read     int64
	eof      bool
}

func (in *input) Read(b []byte) (int, error) {
	if err := in.ctx.Err(); err != nil {
		return 0, err
	}
	n, err := in.r.Read(b)
	in.hash.Write(b[:n])
	in.read += int64(n)
	in.eof = in.eof || errors.Is(err, io.EOF)
	if in.progress != nil {
		in.progress(uint64(in.read), uint64(in.size))
	}
	return n, err
}

// sum returns the hash of the whole input, or "" if it was not read to the end.
func (in *input) sum() string {
	if !in.eof {
		return ""
	}
	return hex.EncodeToString(in.hash.Sum(nil))
}

// readPrefix returns at most the first n bytes of a file.
func readPrefix(path string, n int64) ([]byte, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	return io.ReadAll(io.LimitReader(f, n))
}
