package controls

import (
	"bytes"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"testing"

	"github.com/creto-systems/creto/internal/oversight/control"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/oversight/kind"
)

// TestControlRecord in cmd/creto/node writes this directory with -update.
const recorded = "../testdata/controls"

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func recordedFile() []byte { return must(os.ReadFile(filepath.Join(recorded, RecordFile))) }

func recordedTrust() *verify.Trust {
	return must(verify.ParseTrust(must(os.ReadFile(recorded + "-trust.txt"))))
}

func framesOf(file []byte) (frames []control.Frame) {
	for r := bytes.NewReader(file[len(control.Magic):]); r.Len() > 0; {
		frames = append(frames, must(control.ReadFrame(r)))
	}
	return frames
}

func fileOf(frames []control.Frame) []byte {
	file := []byte(control.Magic)
	for _, f := range frames {
		file = control.AppendFrame(file, f)
	}
	return file
}

func TestEveryChangeOfAnEventFails(t *testing.T) {
	file, trust := recordedFile(), recordedTrust()
	wantFailure := func(what string, frames []control.Frame) {
		t.Helper()
		report, s, err := Verify(bytes.NewReader(fileOf(frames)), trust, verify.Options{}, nil)
		if f, ok := errors.AsType[*verify.Failure](err); !ok || report.OK || s != nil || errors.Is(f, verify.ErrNewerVersion) {
			t.Errorf("%s: got %v, want a failure", what, err)
		}
	}
	frames := framesOf(file)
	for i, frame := range frames {
		if _, isName := frame.(*control.Name); isName {
			continue
		}
		wantFailure(fmt.Sprint("without frame ", i), slices.Delete(slices.Clone(frames), i, i+1))
		wantFailure(fmt.Sprint("with frame ", i, " twice"), slices.Insert(slices.Clone(frames), i, frame))
		e, ok := frame.(*control.Entry)
		if !ok {
			continue
		}
		edit := func(what string, applies bool, change func(*control.Entry)) {
			if edited := framesOf(file); applies {
				change(edited[i].(*control.Entry))
				wantFailure(fmt.Sprintf("event %d %s", e.Link.Index, what), edited)
			}
		}
		edit("at another time", true, func(e *control.Entry) { e.Link.Time++ })
		edit("without facts", e.Facts != nil, func(e *control.Entry) { e.Facts, e.Payload, e.Addenda = nil, nil, nil })
		edit("with undecodable facts", e.Facts != nil, func(e *control.Entry) { e.Facts, e.Link.Facts = []byte{0}, sha256.Sum256([]byte{0}) })
		edit("with another outcome", bytes.Contains(e.Facts, []byte("denied")), func(e *control.Entry) {
			e.Facts = bytes.Replace(e.Facts, []byte("denied"), []byte("lapsed"), 1)
		})
		edit("as if pruned", e.Payload != nil, func(e *control.Entry) { e.Payload, e.Addenda = nil, nil })
		edit("with another command", e.Addenda != nil, func(e *control.Entry) { e.Addenda[0].Data = []byte(`{"command":"ls"}`) })
	}

	// A later start is a valid suffix of the chain, but hides the period's first request.
	start := len(frames) - 1
	for ; ; start-- {
		if _, ok := frames[start].(*control.Start); ok {
			break
		}
	}
	head := control.Head(*frames[start].(*control.Start))
	for i := start + 1; i < len(frames); i++ {
		if e, ok := frames[i].(*control.Entry); ok {
			head = head.Append(&e.Link)
			wantFailure(fmt.Sprint("from frame ", i), slices.Concat(frames[:start], []control.Frame{new(control.Start(head))}, frames[i+1:]))
		}
	}
	for _, change := range []func(*control.Header){func(h *control.Header) { h.From = 1 }, func(h *control.Header) { h.To *= 2 }} {
		edited := framesOf(file)
		change(edited[0].(*control.Header))
		wantFailure("with a longer period", edited)
	}
}

func TestEveryChangeOfAFileFails(t *testing.T) {
	check := func(change func(dir string) error) error {
		dir := t.TempDir()
		if err := errors.Join(os.CopyFS(dir, os.DirFS(recorded)), change(dir)); err != nil {
			t.Fatal(err)
		}
		report, s, err := Verify(bytes.NewReader(recordedFile()), recordedTrust(), verify.Options{}, nil)
		if err != nil {
			t.Fatal(err)
		}
		if err = CheckFiles(dir, report, s); report.OK != (err == nil) {
			t.Errorf("got OK %t with %v", report.OK, err)
		}
		return err
	}
	if err := check(func(string) error { return nil }); err != nil {
		t.Fatal(err)
	}
	for _, name := range []string{ReportFile, ApprovalsFile, PeriodsFile, ChangesFile, GapsFile, "added.csv"} {
		text, _ := os.ReadFile(filepath.Join(recorded, name)) // the added file has none
		shorter := text[:bytes.LastIndexByte(text[:max(len(text)-1, 0)], '\n')+1]
		if check(func(dir string) error { return os.WriteFile(filepath.Join(dir, name), shorter, 0o600) }) == nil {
			t.Errorf("%s without its last line verifies", name)
		}
	}
}

// deriveRequests derives the rows of some approved requests behind one that stays open.
func deriveRequests(n uint64, out io.Writer) *deriver {
	create := func(name string) io.Writer { return out }
	d := newDeriver(&control.Header{To: 1}, new(control.Statement), new(verify.EventProof), new(verify.Leaf), create)
	for id := uint64(1); id <= n; id++ {
		link := control.Link{Index: id, Kind: kind.BudgetRequest, Request: id}
		must(0, d.add(control.Requests, &control.Entry{Link: link}, &control.Facts{State: "pending", Parameters: fmt.Sprintf("%200d", id)}))
		if link.Index++; id > 1 {
			votes := []control.Vote{{Human: nhi.ID{1}, Choice: "approve"}}
			must(0, d.add(control.Requests, &control.Entry{Link: link}, &control.Facts{State: "executed", Votes: votes}))
		}
	}
	return d
}

func TestAnOpenRequestHoldsBackFewRows(t *testing.T) {
	const n = 3500
	d := deriveRequests(n, io.Discard)
	if held := len(d.requests.queue); held > maxWaitingRows+1 {
		t.Errorf("got %d rows in memory, want at most %d", held, maxWaitingRows+1)
	}
	must(0, d.finish())
	if s := d.summary; s.Approvals.Count != n || s.Decisions[approved] != n-1 || s.Approvals.Omitted() != n-maxShownRows {
		t.Errorf("got %d rows and %v, want %d with one undecided", s.Approvals.Count, s.Decisions, n)
	}
}

// BenchmarkMemory compares the live heap after 10,000 and 100,000 requests.
func BenchmarkMemory(b *testing.B) {
	heapAfter := func(n uint64) float64 {
		d := deriveRequests(n, io.Discard)
		var stats runtime.MemStats
		runtime.GC()
		runtime.ReadMemStats(&stats)
		runtime.KeepAlive(d)
		return float64(stats.HeapAlloc) / (1 << 20)
	}
	for b.Loop() {
		small, large := heapAfter(10_000), heapAfter(100_000)
		b.ReportMetric(large, "MiB")
		b.ReportMetric(large/small, "ratio")
	}
}

func FuzzVerify(f *testing.F) {
	f.Add(recordedFile())
	trust := recordedTrust()
	f.Fuzz(func(t *testing.T, file []byte) {
		if report, s, err := Verify(bytes.NewReader(file), trust, verify.Options{}, nil); report.OK != (err == nil) || report.OK != (s != nil) {
			t.Errorf("got OK %t, a summary %t and %v", report.OK, s != nil, err)
		}
	})
}
