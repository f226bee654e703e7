package controls

import (
	"bytes"
	"strings"
	"testing"

	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/oversight/control"
)

func TestRecordsBeforeLevel9CountNoSessions(t *testing.T) {
	for _, r := range []recording{recordedV1, recordedV2} {
		_, s, err := Verify(bytes.NewReader(r.file()), r.trust(), verify.Options{}, nil)
		if err != nil {
			t.Fatal(err)
		}
		s.Complete = true
		for _, text := range []string{s.Headline(), string(must(s.Body()))} {
			if !strings.Contains(text, "cannot be counted before feature level 9") || strings.Contains(text, "0 sessions") {
				t.Errorf("%s: want no count of sessions in:\n%s", r.dir, text)
			}
		}
	}
}

func TestSessionsAreCountedFromLevel9(t *testing.T) {
	const second = int64(1e9)
	for raisedAt, want := range map[int64]string{
		0:           "2 sessions of 1 person reported as not observed",
		15 * second: "1 session of 1 person reported as not observed since 1970-01-01 00:00:15 (earlier ones cannot be counted)",
		30 * second: "the sessions and people that were not observed cannot be counted before feature level 9",
	} {
		stated := &control.Statement{Heads: make([]control.Head, control.ChainsV2), CountsUnobserved: true, UnobservedFrom: raisedAt}
		d := newDeriver(&control.Header{From: second, To: 30 * second}, stated, new(verify.EventProof), new(verify.Leaf), nil)
		for _, at := range []int64{10 * second, 20 * second} {
			if err := d.addGap(&control.Entry{Link: control.Link{Kind: control.KindGap, Time: at}}, new(control.Facts)); err != nil {
				t.Fatal(err)
			}
		}
		if got := d.summary.SessionText(); got != want {
			t.Errorf("level 9 from %d: got %q, want %q", raisedAt, got, want)
		}
	}
}
