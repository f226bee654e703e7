// Package providerfile reads the logs and the usage and cost exports of model providers. It detects
// a file's format and streams its entries as records with one meaning for all providers.
//
// The records depend only on the file's bytes and the time zone, so a verifier can repeat them.
package providerfile

import (
	"bufio"
	"bytes"
	"compress/gzip"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/creto-systems/creto/internal/textfile"
)

// A Record is one call, or a total of calls, as the provider reports it.
type Record struct {
	Line      int    // starts at 1
	RequestID string // the provider's ID of the call, as the gateway records it; empty for a total
	CallID    string // the gateway's ID from the request's metadata or labels, if present
	// Start and End are in UTC. A call has only Start. A total covers [Start, End).
	Start, End time.Time
	Model      string // as the provider names it; empty if a total names none
	Item       string // the description of a cost line
	Caller     string // the IAM principal, or the API key's name or ID

	HasTokens bool
	HasCache  bool // the file reports cached tokens separately
	// The counts are disjoint: Input excludes cached tokens. Output includes reasoning.
	Input, Output, CacheRead, CacheWrite, CacheWriteHour uint64

	HasCost  bool
	Cost     int64  // in billionths, rounded half away from zero; negative for a credit
	Currency string // in upper case; empty if the file does not say

	Failed bool // the provider logged an error and no usage
	// Scope has the other columns that distinguish a total from those of its period and model.
	Scope string
}

// Format describes a kind of file.
type Format struct {
	Name     string
	PerCall  bool   // a record is one call, not a total
	Provider string // as in price books; empty if the file can hold any
}

// headSize is how many bytes are examined to detect the format.
const headSize = 64 << 10

// errSkip marks an entry that yields no record.
var errSkip = errors.New("skipped entry")

// A Reader reads the records of one file.
type Reader struct {
	name    string
	zone    *time.Location
	format  Format
	read    func() (Record, error)
	err     error
	skipped int
}

// Open detects the format of r, which can be compressed with gzip. Errors call the input name.
// Times without an offset are in zone, unless the provider documents them as UTC. If zone is nil,
// such a time is an error.
func Open(name string, r io.Reader, zone *time.Location) (*Reader, error) {
	src := bufio.NewReaderSize(r, headSize)
	// A download can be compressed twice.
	for range 2 {
		if magic, _ := src.Peek(2); string(magic) == "\x1f\x8b" {
			plain, err := gzip.NewReader(src)
			if err != nil {
				return nil, gzipError(name, err)
			}
			src = bufio.NewReaderSize(gunzipped{name, plain}, headSize)
		}
	}
	raw, err := src.Peek(headSize)
	if err != nil && err != io.EOF {
		return nil, err
	}
	if bytes.HasPrefix(raw, []byte("PAR1")) {
		return nil, &textfile.Error{File: name, Problem: "this is a Parquet file; export the data as CSV"}
	}
	// The head can end inside a character. Reading the file reports any real error.
	head, err := textfile.Decode(name, raw)
	if err != nil && len(head) == 0 {
		return nil, err
	}
	reader := &Reader{name: name, zone: zone}
	if err := reader.openCSV(string(head), src); err != nil {
		return nil, err
	}
	return reader, nil
}

// Format returns the file's format.
func (r *Reader) Format() Format { return r.format }

// Skipped returns the number of entries so far that are not about model usage, such as the
// charges for other services in a cloud's bill.
func (r *Reader) Skipped() int { return r.skipped }

// Next returns the next record, or io.EOF after the last one.
func (r *Reader) Next() (Record, error) {
	for r.err == nil {
		switch record, err := r.read(); err {
		case nil:
			return record, nil
		case errSkip:
			r.skipped++
		default:
			r.err = err
		}
	}
	return Record{}, r.err
}

// gunzipped names the file in decompression errors.
type gunzipped struct {
	name string
	r    io.Reader
}

func (g gunzipped) Read(p []byte) (int, error) {
	n, err := g.r.Read(p)
	if err != nil && err != io.EOF {
		err = gzipError(g.name, err)
	}
	return n, err
}

func gzipError(name string, err error) error {
	return &textfile.Error{File: name, Problem: fmt.Sprintf("the gzip data is truncated or damaged (%v); download the file again", err)}
}
