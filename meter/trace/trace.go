// Package trace reads recorded LLM traffic: a table with the time and token counts of each request.
package trace

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/creto-systems/creto/internal/table"
)

const (
	timeColumn   = "TIMESTAMP"
	inputColumn  = "ContextTokens"
	outputColumn = "GeneratedTokens"

	maxTokens = 1 << 40
)

var columns = []table.Column{
	{Name: timeColumn, Type: table.Time, Required: true, Aliases: []string{"time", "ts", "date", "datetime", "created", "created_at"}},
	{Name: inputColumn, Type: table.Count, Required: true, Aliases: []string{"input_tokens", "prompt_tokens", "request_tokens", "tokens_in", "input", "in"}},
	{Name: outputColumn, Type: table.Count, Required: true, Aliases: []string{"output_tokens", "completion_tokens", "response_tokens", "tokens_out", "output", "out"}},
}

// A Request is one LLM call.
type Request struct {
	After  time.Duration // since the first request
	Input  uint64        // tokens
	Output uint64        // tokens
}

// Options configure Read.
type Options struct {
	table.Format
	// First, if positive, is the number of rows after which Read stops.
	First int
	// MaxRequests, if positive, is the number of rows beyond which the trace is refused.
	MaxRequests int
}

// Read returns the requests in time order, and notes for the user about what it skipped. Errors
// call the input name.
func Read(name string, r io.Reader, o Options) (requests []Request, notes []string, err error) {
	t, err := table.NewReader(name, r, table.Options{Columns: columns, HeaderOptional: true, Format: o.Format})
	if err != nil {
		return nil, nil, err
	}
	var clock clock
	for o.First <= 0 || len(requests) < o.First {
		row, err := t.Next()
		if errors.Is(err, io.EOF) {
			break
		}
		if err != nil {
			return nil, nil, err
		}
		if o.MaxRequests > 0 && len(requests) == o.MaxRequests {
			return nil, nil, t.Errorf(row.Line, "the trace has more than %d requests; split it", o.MaxRequests)
		}
		after, timeErr := clock.offset(row)
		input, inputErr := row.Uint(inputColumn, maxTokens)
		output, outputErr := row.Uint(outputColumn, maxTokens)
		if err := cmp.Or(timeErr, inputErr, outputErr); err != nil {
			return nil, nil, err
		}
		requests = append(requests, Request{after, input, output})
	}
	if len(requests) == 0 {
		return nil, nil, t.Errorf(0, "the file has a header but no requests")
	}
	slices.SortStableFunc(requests, func(a, b Request) int { return cmp.Compare(a.After, b.After) })
	for i, start := 0, requests[0].After; i < len(requests); i++ {
		requests[i].After -= start
	}
	notes = t.Notes()
	if others := t.Others(); len(others) > 0 {
		notes = append(notes, fmt.Sprintf("%s: ignored the columns %q", name, others))
	}
	return requests, notes, nil
}

// maxOffset keeps the difference of any two offsets within a time.Duration.
const maxOffset = 100 * 365 * 24 * time.Hour

// A clock converts timestamps to offsets. The first row decides whether they are dates or, as in
// anonymized traces, seconds since the recording began.
type clock struct {
	started, relative bool
	origin            time.Time
}

func (c *clock) offset(row table.Row) (time.Duration, error) {
	seconds, isSeconds := parseSeconds(row.Text(timeColumn))
	if c.relative || isSeconds && !c.started {
		if c.started, c.relative = true, true; !isSeconds {
			return 0, row.Errorf(timeColumn, "%q is not a number of seconds, as in the first row", row.Text(timeColumn))
		}
		return seconds, nil
	}
	at, err := row.Time(timeColumn)
	if err != nil {
		return 0, err
	}
	if !c.started {
		c.started, c.origin = true, at
	}
	if at.Sub(c.origin).Abs() > maxOffset {
		return 0, row.Errorf(timeColumn, "%q is more than 100 years from the first row", row.Text(timeColumn))
	}
	return at.Sub(c.origin), nil
}

func parseSeconds(text string) (time.Duration, bool) {
	if strings.Trim(text, "0123456789.,") != "" {
		return 0, false
	}
	d, err := time.ParseDuration(strings.Replace(text, ",", ".", 1) + "s")
	return d, err == nil
}
