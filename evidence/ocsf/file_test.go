package ocsf

import (
	"bytes"
	"context"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/creto-systems/creto/nhi"
)

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func readFile(t testing.TB, path string) []byte {
	t.Helper()
	data, err := os.ReadFile(path)
	must(t, err)
	return data
}

// deliver runs Deliver from the destination's position up to end, then stops it.
func deliver(t *testing.T, d Destination, end uint64) error {
	t.Helper()
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	from, events, done := d.Next(), make(chan *Event), make(chan error, 1)
	go func() { done <- Deliver(ctx, d, events) }()
	for i := from; i < end; i++ {
		select {
		case events <- usage(t, i):
		case err := <-done:
			return err
		}
	}
	cancel()
	return <-done
}

// lines returns the file content for the events from one index up to another.
func lines(t testing.TB, from, end uint64) (out []byte) {
	for i := from; i < end; i++ {
		line, err := usage(t, i).encode(0)
		must(t, err)
		out = append(append(out, line...), '\n')
	}
	return out
}

func paths(t testing.TB) (output, cursor string) {
	dir := t.TempDir()
	return filepath.Join(dir, "events.jsonl"), filepath.Join(dir, "cursor")
}

func forwardToFile(t *testing.T, output, cursor string, end uint64) {
	t.Helper()
	f, err := OpenFile(output, cursor, tenant)
	must(t, err)
	must(t, errors.Join(deliver(t, f, end), f.Close()))
}

func TestFileResumesAfterAnyCrash(t *testing.T) {
	output, cursor := paths(t)
	forwardToFile(t, output, cursor, 2)
	saved, want := readFile(t, cursor), lines(t, 0, 5)
	committed, next := len(lines(t, 0, 2)), len(lines(t, 0, 3))
	// The crash leaves the cursor at event 2 and a part of the next batch, or unsynced blocks.
	for _, size := range []int{committed, committed + 1, committed + 300, next - 1, next, next + 20, len(want)} {
		for _, rest := range []string{"", "\x00\x00\x00rest of a line\n" + string(lines(t, 4, 5))} {
			must(t, os.WriteFile(output, append(bytes.Clone(want[:size]), rest...), 0o600))
			must(t, os.WriteFile(cursor, saved, 0o600))
			forwardToFile(t, output, cursor, 5)
			if got := readFile(t, output); !bytes.Equal(got, want) {
				t.Fatalf("crash at byte %d with %q: got\n%s", size, rest, got)
			}
		}
	}
	// Without the cursor, the file itself gives the position.
	must(t, os.Remove(cursor))
	forwardToFile(t, output, cursor, 6)
	if got := readFile(t, output); !bytes.Equal(got, lines(t, 0, 6)) {
		t.Fatalf("after losing the cursor: got\n%s", got)
	}
}

func TestFileRotation(t *testing.T) {
	output, cursor := paths(t)
	f, err := OpenFile(output, cursor, tenant)
	must(t, err)
	must(t, deliver(t, f, 2))
	must(t, os.Rename(output, output+".2")) // while it runs
	must(t, errors.Join(deliver(t, f, 4), f.Close()))
	must(t, os.Rename(output, output+".1")) // while it is stopped
	forwardToFile(t, output, cursor, 6)
	for i, path := range []string{output + ".2", output + ".1", output} {
		if got := readFile(t, path); !bytes.Equal(got, lines(t, uint64(2*i), uint64(2*i+2))) {
			t.Errorf("%s: got\n%s", path, got)
		}
	}
}

func TestFileRefusesOtherContent(t *testing.T) {
	for _, tt := range []struct{ output, cursor, want string }{
		{"my notes\n", "", "is not an event of log"},
		{"my notes", "", "is not an event of log"},
		{"\x00binary", "", "is not an event of log"},
		{strings.ReplaceAll(string(lines(t, 0, 1)), tenant.String(), "system"), "", "is not an event of log"},
		{"", "17\n", "is not the cursor of this forwarder"}, // Kafka's
		{"", `{"log":"system","destination":"file","next":9}`, `belongs to log "system"`},
		{"", `{"log":"` + tenant.String() + `","destination":"syslog","next":9}`, `destination "syslog"`},
	} {
		output, cursor := paths(t)
		must(t, os.WriteFile(output, []byte(tt.output), 0o600))
		if tt.cursor != "" {
			must(t, os.WriteFile(cursor, []byte(tt.cursor), 0o600))
		}
		if _, err := OpenFile(output, cursor, tenant); err == nil || !strings.Contains(err.Error(), tt.want) {
			t.Errorf("%q and %q: got %v, want %q", tt.output, tt.cursor, err, tt.want)
		}
		if got := readFile(t, output); string(got) != tt.output {
			t.Errorf("%q was changed to %q", tt.output, got)
		}
	}
}

func TestCursorHasOneForwarder(t *testing.T) {
	output, cursor := paths(t)
	f, err := OpenFile(output, cursor, nhi.ID{})
	must(t, err)
	defer f.Close()
	if _, err := OpenFile(output, cursor, nhi.ID{}); err == nil || !strings.Contains(err.Error(), "in use") {
		t.Errorf("got %v, want a locked cursor", err)
	}
}

// Whatever the files hold, OpenFile either changes nothing or leaves a prefix of whole lines.
func FuzzOpenFile(f *testing.F) {
	f.Add(append(lines(f, 0, 2), linePrefix...), `{"log":"`+tenant.String()+`","destination":"file","offset":3}`)
	f.Fuzz(func(t *testing.T, content []byte, position string) {
		output, cursor := paths(t)
		must(t, errors.Join(os.WriteFile(output, content, 0o600), os.WriteFile(cursor, []byte(position), 0o600)))
		file, err := OpenFile(output, cursor, tenant)
		if err == nil {
			must(t, file.Close())
		}
		got := readFile(t, output)
		if !bytes.HasPrefix(content, got) || err != nil && len(got) != len(content) || err == nil && len(got) > 0 && got[len(got)-1] != '\n' {
			t.Fatalf("got %q, %v", got, err)
		}
	})
}
