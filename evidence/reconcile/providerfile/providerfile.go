// Package providerfile reads the logs and the usage and cost exports of model providers. It detects
// a file's format and streams its entries as records with one meaning for all providers.
//
// The records depend only on the file's bytes and the time zone, so a verifier can repeat them.
package providerfile

import (
	"bufio"
	"bytes"
	"cmp"
	"compress/gzip"
	"errors"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/creto-systems/creto/internal/table"
	"github.com/creto-systems/creto/internal/textfile"
	"github.com/creto-systems/creto/internal/textfile/storedtext"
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
	USD      int64  // a Cost in another currency, in billionths of a dollar; 0 if the file does not say

	Service string // of a cloud's bill
	// Skip says why the entry cannot be compared. Except for SkipModelCharge, it then has no times.
	Skip string

	Failed bool // the provider logged an error and no usage
	// Scope has the other columns that distinguish a total from those of its period and model.
	Scope string
}

// The values of Record.Skip.
const (
	SkipModelCharge  = "model_service" // a charge of a model service that cannot be assigned to calls
	SkipOtherService = "other_service"
	SkipTax          = "tax"
	SkipCredit       = "credit"
	SkipNoUsage      = "no_usage"
)

// Format describes a kind of file.
type Format struct {
	Name     string
	PerCall  bool   // a record is one call, not a total
	Provider string // as in price books; empty if the file can hold any
}

const (
	// headSize is how many bytes are examined to detect the format.
	headSize = 64 << 10
	// maxEntrySize limits an entry with prompts. BigQuery logs up to 10 MB, before quoting.
	maxEntrySize = 24 << 20

	supported = "the other formats are Bedrock and Vertex AI logs, OpenAI and Anthropic usage and cost exports, and FOCUS"
)

// errNoEntry marks a blank line, or the start of a list of entries.
var errNoEntry = errors.New("not an entry")

// A layout converts the entries of one format.
type layout struct {
	Format
	local  bool // the provider does not document that times are in UTC
	record func(*row) Record

	// These describe the format's CSV form.
	markers  []string // columns that identify it
	columns  []table.Column
	rowLimit int
}

// A Reader reads the records of one file.
type Reader struct {
	name    string
	zone    *time.Location
	format  Format
	read    func() (Record, error)
	first   *Record // read by Open
	err     error
	records int

	v1        bool     // see Options
	others    []string // the identifying columns of a CSV file that its layout does not name
	pages     int      // of an API's response
	continued int      // pages that announce another one
}

// Options say how to read a file.
type Options struct {
	// Zone is that of times without an offset, unless the provider documents them as UTC. If it is
	// nil, such a time is an error.
	Zone *time.Location
	// InPack is set for a file of an evidence pack, which can have any encoding of package storedtext.
	InPack bool
	// V1 reads a cloud's bill as the first format of evidence packs requires.
	V1 bool
}

// Open detects the format of r, which can be compressed with gzip. Errors call the input name.
func Open(name string, r io.Reader, o Options) (*Reader, error) {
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
	if o.InPack {
		src = bufio.NewReaderSize(storedtext.NewReader(name, src), headSize)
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
	reader := &Reader{name: name, zone: o.Zone, v1: o.V1}
	switch text := strings.TrimSpace(string(head)); {
	case jsonStart.MatchString(text):
		reader.openJSON(src)
	case exportLine.MatchString(text):
		reader.openCloudWatchExport(src)
	default:
		reader.err = reader.openCSV(text, src)
	}
	// The first record completes the format.
	if first, err := reader.Next(); err == nil {
		reader.first = &first
	} else if err != io.EOF {
		return nil, err
	}
	if reader.format.Name == "" {
		return nil, &textfile.Error{File: name, Problem: "the file has no entries; export a period with usage"}
	}
	return reader, nil
}

// Format returns the file's format. A FOCUS file can mix providers, so its Provider is that of
// the record that Next returned last, or else of the first one.
func (r *Reader) Format() Format { return r.format }

// Pages returns how many pages of an API's response were read, and how many of them were last pages.
func (r *Reader) Pages() (all, last int) { return r.pages, r.pages - r.continued }

// Next returns the record of the next entry, also of a skipped one, or io.EOF after the last one.
func (r *Reader) Next() (Record, error) {
	if first := r.first; first != nil {
		r.first = nil
		return *first, nil
	}
	for r.err == nil {
		switch record, err := r.read(); err {
		case nil:
			return record, nil
		case errNoEntry:
		default:
			r.err = err
		}
	}
	return Record{}, r.err
}

// convert returns the record of one entry.
func (r *Reader) convert(l *layout, line int, c cells, has func(string) bool) (Record, error) {
	entry := row{cells: c, has: has, zone: time.UTC, provider: l.Provider, v1: r.v1, others: r.others}
	if l.local {
		entry.zone = r.zone
	}
	record := l.record(&entry)
	if entry.err != nil {
		return Record{}, entry.err
	}
	record.Line = line
	if record.Skip != "" {
		r.format = cmp.Or(r.format, l.Format)
		return record, nil
	}
	if r.records > 0 && l.Name != r.format.Name {
		return Record{}, r.errorf(line, "found an entry of the %s format in a file of the %s format; save each in its own file", l.Name, r.format.Name)
	}
	r.format = Format{l.Name, l.PerCall, entry.provider}
	r.records++
	return record, nil
}

func (r *Reader) errorf(line int, format string, args ...any) error {
	return &textfile.Error{File: r.name, Line: line, Problem: fmt.Sprintf(format, args...)}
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
