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

	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/oversight/control"
	"github.com/creto-systems/creto/oversight/kind"
)

// recording is a directory that a test in server has written.
type recording struct {
	dir     string
	version control.Version
}

var (
	// These two are frozen: version 1 must always derive the same bytes.
	recordedV1 = recording{"../testdata/controls", control.V1}
	agedV1     = recording{"../testdata/controls-aged", control.V1}
	// So is this one, from level 8.
	recordedV2 = recording{"../testdata/controls-v2", control.V2}
	// TestUncheckedCalls writes this one with -update.
	recordedUnchecked = recording{"../testdata/controls-unchecked", control.V2}
)

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func (r recording) file() []byte { return must(os.ReadFile(filepath.Join(r.dir, RecordFile))) }

func (r recording) trust() *verify.Trust {
	return must(verify.ParseTrust(must(os.ReadFile(r.dir + "-trust.txt"))))
}

func framesOf(file []byte) (frames []control.Frame) {
	for r := bytes.NewReader(file[len(control.Magic):]); r.Len() > 0; {
		frames = append(frames, must(control.ReadFrame(r)))
	}
	return frames
}

func (r recording) encode(frames []control.Frame) []byte {
	file := []byte(r.version.Magic())
	for _, f := range frames {
		file = control.AppendFrame(file, f)
	}
	return file
}

// wantFailure checks that a changed record fails with one of some classes.
func (r recording) wantFailure(t *testing.T, what string, frames []control.Frame, classes ...verify.FailureClass) {
	t.Helper()
	report, s, err := Verify(bytes.NewReader(r.encode(frames)), r.trust(), verify.Options{}, nil)
	f, ok := errors.AsType[*verify.Failure](err)
	if !ok || report.OK || s != nil || errors.Is(f, verify.ErrNewerVersion) || !slices.Contains(classes, f.Class) {
		t.Errorf("%s: got %v, want a failure of the classes %v", what, err, classes)
	}
}

// indexesOf returns where the frames of a type are.
func indexesOf[F control.Frame](frames []control.Frame) (indexes []int) {
	for i, frame := range frames {
		if _, ok := frame.(F); ok {
			indexes = append(indexes, i)
		}
	}
	return indexes
}

func TestEveryChangeOfAnEventFails(t *testing.T) {
	t.Run("version 1", recordedV1.testChangedEvents)
	t.Run("version 2", recordedV2.testChangedEvents)
	t.Run("level 9", recordedUnchecked.testChangedEvents)
}

func (r recording) testChangedEvents(t *testing.T) {
	wantFailure := func(what string, frames []control.Frame) {
		t.Helper()
		r.wantFailure(t, what, frames, verify.ClassTampering, verify.ClassDamaged)
	}
	file := r.file()
	frames := framesOf(file)
	for i, frame := range frames {
		switch frame.(type) {
		case *control.Name, *control.Renamed: // nothing proves them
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
		edit("with other facts", e.Facts != nil, func(e *control.Entry) { e.Facts[len(e.Facts)-1] ^= 1 })
		edit("with another outcome", bytes.Contains(e.Facts, []byte("denied")), func(e *control.Entry) {
			e.Facts = bytes.Replace(e.Facts, []byte("denied"), []byte("lapsed"), 1)
		})
		edit("as if pruned", e.Payload != nil, func(e *control.Entry) { e.Payload, e.Addenda = nil, nil })
		edit("with another command", e.Addenda != nil, func(e *control.Entry) { e.Addenda[0].Data = []byte(`{"command":"ls"}`) })
	}

	entries := indexesOf[*control.Entry](frames)
	for n := range entries[1:] {
		i, j := entries[n], entries[n+1]
		swapped := slices.Clone(frames)
		swapped[i] = frames[j]
		swapped[j] = frames[i]
		wantFailure(fmt.Sprint("with frame ", j, " before ", i), swapped)
	}

	// A later start is a valid suffix of the chain, but hides the period's first link.
	var start int
	var head control.Head
	for i, frame := range frames {
		switch f := frame.(type) {
		case *control.Start:
			start = i
			head = control.Head(*f)
		case *control.Entry:
			head = head.Append(&f.Link)
			wantFailure(fmt.Sprint("from frame ", i), slices.Concat(frames[:start], []control.Frame{new(control.Start(head))}, frames[i+1:]))
		}
	}
	for _, change := range []func(*control.Header){func(h *control.Header) { h.From = 1 }, func(h *control.Header) { h.To *= 2 }} {
		edited := framesOf(file)
		change(edited[0].(*control.Header))
		wantFailure("with a longer period", edited)
	}
}

func TestAnEscapeCannotBeMovedOutOfThePeriod(t *testing.T) {
	frames := framesOf(recordedV2.file())
	start := indexesOf[*control.Start](frames)[control.Escapes]
	var moved int
	for _, i := range indexesOf[*control.Entry](frames) {
		e := frames[i].(*control.Entry)
		if i < start || e.Facts == nil {
			continue
		}
		edited := slices.Clone(frames)
		later := &control.Entry{Link: e.Link}
		later.Link.Time = frames[0].(*control.Header).To
		edited[i] = later
		recordedV2.wantFailure(t, fmt.Sprint("escape ", e.Link.Index), edited, verify.ClassTampering)
		moved++
	}
	if moved != 6 {
		t.Errorf("got %d escapes, want 6", moved)
	}
}

func TestVersion2CannotPassAsVersion1(t *testing.T) {
	frames := framesOf(recordedV2.file())
	states := indexesOf[*control.Start](frames)[control.States]
	relabeled := recording{recordedV2.dir, control.V1}
	relabeled.wantFailure(t, "without the chains of version 2", frames[:states], verify.ClassTampering)
}

func TestAnIDHasOneName(t *testing.T) {
	frames := framesOf(recordedV2.file())
	last := len(frames) - 1
	for _, i := range indexesOf[*control.Name](frames) {
		name := frames[i].(*control.Name)
		second := control.Frame(&control.Name{ID: name.ID, Name: name.Name + "-demo"})
		recordedV2.wantFailure(t, "a second name for "+name.Name, slices.Insert(slices.Clone(frames), last, second), verify.ClassDamaged)
	}
}

func TestARenameHasOneFrame(t *testing.T) {
	frames := framesOf(recordedV2.file())
	i := indexesOf[*control.Renamed](frames)[0]
	recordedV2.wantFailure(t, "two frames", slices.Insert(slices.Clone(frames), i, frames[i]), verify.ClassDamaged)
	recordedV1.wantFailure(t, "in version 1", slices.Insert(framesOf(recordedV1.file()), 1, frames[i]), verify.ClassDamaged)
}

func TestTooManyBytesOfNamesFail(t *testing.T) {
	for _, r := range []recording{recordedV1, recordedV2} {
		d := newDeriver(&control.Header{To: 1}, &control.Statement{Heads: make([]control.Head, r.version.Chains())}, new(verify.EventProof), new(verify.Leaf), nil)
		d.nameBytes = maxNameBytes - len("é")
		if err := d.addName(&control.Name{ID: nhi.ID{1}, Name: "é"}); err != nil {
			t.Errorf("version %d: got %v at the limit", r.version, err)
		}
		if d.addName(&control.Name{ID: nhi.ID{2}, Name: "x"}) == nil {
			t.Errorf("version %d: got no error above the limit", r.version)
		}
	}
}

func TestEveryChangeOfAFileFails(t *testing.T) {
	t.Run("version 1", recordedV1.testChangedFiles)
	t.Run("version 1 after retention", agedV1.testChangedFiles)
	t.Run("version 2", recordedV2.testChangedFiles)
}

func (r recording) testChangedFiles(t *testing.T) {
	check := func(change func(dir string) error) error {
		dir := t.TempDir()
		if err := errors.Join(os.CopyFS(dir, os.DirFS(r.dir)), change(dir)); err != nil {
			t.Fatal(err)
		}
		report, s, err := Verify(bytes.NewReader(r.file()), r.trust(), verify.Options{}, nil)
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
	names := []string{ReportFile, ApprovalsFile, PeriodsFile, ChangesFile, GapsFile, "added.csv"}
	if r.version == control.V2 {
		names = append(names, EscapesFile, LongArgumentsFile, OutsideFile, RulesFile, PoliciesFile, TwoAdminsFile, ExceptionsFile)
	}
	for _, name := range names {
		text, _ := os.ReadFile(filepath.Join(r.dir, name)) // the added file has none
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
	f.Add(recordedV1.file(), false)
	f.Add(recordedV2.file(), true)
	trusts := map[bool]*verify.Trust{false: recordedV1.trust(), true: recordedV2.trust()}
	f.Fuzz(func(t *testing.T, file []byte, isV2 bool) {
		if report, s, err := Verify(bytes.NewReader(file), trusts[isV2], verify.Options{}, nil); report.OK != (err == nil) || report.OK != (s != nil) {
			t.Errorf("got OK %t, a summary %t and %v", report.OK, s != nil, err)
		}
	})
}
