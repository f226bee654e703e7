package sandbox

import (
	"bytes"
	"crypto/sha256"
	"strings"
	"testing"

	"github.com/creto-systems/creto/ledger/verify"
	meterkind "github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/sandbox/kind"
)

// TestSandbox21Evidence in server verifies and alters real files.

func TestADayOfSamplesDecodes(t *testing.T) {
	file, err := (&Evidence{Samples: make([]Entry, 24*360)}).Encode()
	if err != nil {
		t.Fatal(err)
	}
	if e, err := Decode(file); err != nil || len(e.Samples) != 24*360 {
		t.Errorf("got %v, want all samples", err)
	}
}

func TestLinesShowEveryDenialFirst(t *testing.T) {
	var sum totals
	for port := range uint16(maxShownFlows + 3) {
		flows := []kind.Flow{
			{Action: kind.ActionConnect, Host: "b.test", Port: port, Outcome: kind.FlowAllowed, Count: 1},
			{Action: kind.ActionConnect, Host: "a.test", Port: port, Outcome: kind.FlowDenied, Count: 1},
		}
		sum.add(&kind.SampleBody{Flows: flows, Omitted: 2}, meterkind.UsageDetail{})
	}
	s := &Summary{Chain: []string{"bot"}, Receipt: &kind.Receipt{Runtime: kind.Runtime{Name: "two\nlines"}}}
	sum.fill(s)
	text := strings.Join(s.Lines(), "\n")
	for _, line := range s.Lines()[:maxShownFlows+3] {
		if !strings.Contains(line, "1 denied") {
			t.Errorf("got %q, want a denial", line)
		}
	}
	for _, want := range []string{"3 more allowed; see -o json", "transfers not recorded", "30 more denials", `"two\nlines"`} {
		if !strings.Contains(text, want) {
			t.Errorf("got %s, want %s", text, want)
		}
	}
}

func FuzzVerify(f *testing.F) {
	seed, err := (&Evidence{Create: Entry{Proof: []byte("proof")}, Samples: []Entry{{Detail: []byte{1}}}, Gap: &Entry{}}).Encode()
	if err != nil {
		f.Fatal(err)
	}
	f.Add(seed[len(Magic) : len(seed)-sha256.Size])
	f.Fuzz(func(t *testing.T, body []byte) {
		file := append([]byte(Magic), body...)
		sum := sha256.Sum256(file)
		report, summary, err := Verify(t.Context(), bytes.NewReader(append(file, sum[:]...)), new(verify.Trust), verify.Options{})
		if err == nil || report.OK || summary != nil {
			t.Error("a file verified without a trusted key")
		}
	})
}
