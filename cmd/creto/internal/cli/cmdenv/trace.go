package cmdenv

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"strconv"
	"strings"
	"time"
)

// Bounds of a trace file.
const (
	MaxTraceLine   = 256
	maxTraceRows   = 1_000_000
	maxTraceTokens = 1 << 40
)

// TraceRow is one request of recorded or generated LLM traffic.
type TraceRow struct {
	After  time.Duration // since the first request
	Input  uint64        // tokens
	Output uint64        // tokens
}

// ReadTrace reads rows TIMESTAMP,ContextTokens,GeneratedTokens below one header line, at most limit of them (0 = all).
// Times must not go back.
func ReadTrace(r io.Reader, limit int) ([]TraceRow, error) {
	lines := bufio.NewScanner(r)
	lines.Buffer(make([]byte, MaxTraceLine), MaxTraceLine)
	if !lines.Scan() {
		return nil, errors.Join(errors.New("read trace: no header line"), lines.Err())
	}
	if limit <= 0 {
		limit = maxTraceRows
	}
	var rows []TraceRow
	var first, last time.Time
	for n := 2; len(rows) < limit && lines.Scan(); n++ {
		at, row, err := parseTraceRow(strings.TrimSuffix(lines.Text(), "\r"))
		if err != nil {
			return nil, fmt.Errorf("read trace: line %d: %w", n, err)
		}
		if len(rows) == 0 {
			first = at
		} else if at.Before(last) {
			return nil, fmt.Errorf("read trace: line %d: timestamp is earlier than the previous one", n)
		}
		last = at
		row.After = at.Sub(first)
		rows = append(rows, row)
	}
	if err := lines.Err(); err != nil {
		return nil, fmt.Errorf("read trace: %w", err)
	}
	if len(rows) == 0 {
		return nil, errors.New("read trace: no requests")
	}
	return rows, nil
}

func parseTraceRow(line string) (time.Time, TraceRow, error) {
	fields := strings.Split(line, ",")
	if len(fields) != 3 {
		return time.Time{}, TraceRow{}, fmt.Errorf("found %d fields, expected TIMESTAMP,ContextTokens,GeneratedTokens", len(fields))
	}
	at, err := time.Parse("2006-01-02 15:04:05.9999999", fields[0])
	if err != nil {
		return time.Time{}, TraceRow{}, fmt.Errorf("invalid timestamp %q: expected YYYY-MM-DD HH:MM:SS", fields[0])
	}
	var tokens [2]uint64
	for i, f := range fields[1:] {
		if tokens[i], err = strconv.ParseUint(f, 10, 64); err != nil {
			return time.Time{}, TraceRow{}, fmt.Errorf("invalid token count %q", f)
		}
		if tokens[i] > maxTraceTokens {
			return time.Time{}, TraceRow{}, fmt.Errorf("token count %d exceeds the maximum of %d", tokens[i], uint64(maxTraceTokens))
		}
	}
	return at, TraceRow{Input: tokens[0], Output: tokens[1]}, nil
}
