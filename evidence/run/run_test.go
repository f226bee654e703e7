package run

import (
	"bytes"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/creto-systems/creto/ledger/verify"
)

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

// recorded returns the file that TestRunEvidence in server wrote.
func recorded() ([]byte, *verify.Trust) {
	return must(os.ReadFile("../testdata/valid.creto-run")), must(verify.ParseTrust(must(os.ReadFile("../testdata/run-trust.txt"))))
}

func TestSummaryJSON(t *testing.T) {
	file, trust := recorded()
	_, s, err := Verify(t.Context(), bytes.NewReader(file), trust, verify.Options{})
	got := string(must(json.Marshal(must(s, err))))
	for _, want := range []string{
		`"model_calls":[{"id":"`, `"tool_calls":[{"id":"`, `"pushes":[{"id":"`, `"other_actions":[]`,
		`"arguments":{"command":"make test"},"decision":"allowed","outcome":"executed"`,
		`"cost":{"USD":{"settled":"0.006","open_calls":"0","held":"0"}}`, `"downloaded_bytes":"1000"`,
	} {
		if !strings.Contains(got, want) {
			t.Errorf("the JSON lacks %s", want)
		}
	}
}

func TestPoolSharesBytesAtAnyOffset(t *testing.T) {
	shared, p := make([]byte, 20_000), newPool()
	must(rand.NewChaCha8([32]byte{}).Read(shared))
	for i := range 10 {
		file := slices.Concat(bytes.Repeat([]byte{byte(i)}, i), shared, []byte{byte(i)})
		nested := must(p.add(file))
		if got := must((&Evidence{Pool: p.data}).Open(nested)); !bytes.Equal(got, file) {
			t.Fatalf("file %d changed", i)
		}
	}
	if len(p.data) > 30_000 {
		t.Errorf("ten copies of %d bytes take %d", len(shared), len(p.data))
	}
}

func TestOpenChecksRanges(t *testing.T) {
	e := &Evidence{Pool: make([]byte, 1<<16)}
	for name, c := range map[string]struct {
		nested Nested
		want   error
	}{
		"truncated": {Nested{0, 0, 0, 0, 1}, errRange},
		"reversed":  {Nested{0, 0, 0, 2, 0, 0, 0, 1}, errRange},
		"outside":   {Nested{0, 0, 0, 0, 0, 1, 0, 1}, errRange},
		"too large": {bytes.Repeat([]byte{0, 0, 0, 0, 0, 1, 0, 0}, maxFile>>16+1), errTooLarge},
	} {
		if _, err := e.Open(c.nested); !errors.Is(err, c.want) {
			t.Errorf("%s: got %v, want %v", name, err, c.want)
		}
	}
}

// FuzzVerify removes an entry of a valid file, overwrites some bytes and repairs the checksum.
func FuzzVerify(f *testing.F) {
	valid, trust := recorded()
	f.Add(uint8(255), uint32(100), []byte{1})
	f.Add(uint8(1), uint32(0), []byte{})
	f.Add(uint8(4), uint32(0), []byte{})
	f.Fuzz(func(t *testing.T, entry uint8, fromEnd uint32, patch []byte) {
		e := must(Decode(valid))
		if i := int(entry); i < len(e.Entries) {
			e.Entries = slices.Delete(e.Entries, i, i+1)
		}
		file := must(e.Encode())
		file = file[:len(file)-sha256.Size]
		copy(file[len(file)-int(fromEnd%uint32(len(file))):], patch)
		sum := sha256.Sum256(file)
		report, s, err := Verify(t.Context(), bytes.NewReader(append(file, sum[:]...)), trust, verify.Options{})
		if report.OK != (err == nil) || report.OK != (s != nil) {
			t.Fatalf("got ok = %t with error %v", report.OK, err)
		}
		if err != nil {
			return
		}
		if len(s.ModelCalls) != 2 || len(s.Commands) != 2 || len(s.ToolCalls) != 1 || len(s.Pushes) != 2 || s.Pushes[1].Outcome == NotStarted {
			t.Errorf("a valid file lacks part of the run: %q", s.Lines())
		}
		if c := s.Cost["USD"]; c.Settled != "0.006" && c.OpenCalls == 0 {
			t.Errorf("got the cost %+v", c)
		}
		if text := strings.Join(s.Lines(), ""); text != escape(text) {
			t.Errorf("the text has control characters: %q", text)
		}
	})
}

func TestLinesQualifyTheRecord(t *testing.T) {
	file, trust := recorded()
	_, s, err := Verify(t.Context(), bytes.NewReader(file), trust, verify.Options{})
	before := strings.Join(must(s, err).Lines(), "\n")
	s.Commands[0].Outcome = Failed
	s.Commands[1].Arguments = []byte(`{"argv":["claude","--managed-settings={}","-p","Fix it"]}`)
	s.ModelCalls[0].FallbackPrice, s.ModelCalls[1].Reason = true, "not sent: no connection to the provider"
	s.Pushes[1].Approval.Owner = &s.Pushes[1].Approval.Votes[0].By
	after := strings.Join(s.Lines(), "\n")
	for _, want := range []string{
		"failed to start", `--managed-settings=…(2 bytes) -p "Fix it"`, "(1) have a fallback price", "1 of them never sent", `confirmed by "cy"`,
	} {
		if strings.Contains(before, want) || !strings.Contains(after, want) {
			t.Errorf("want %q only in the second text:\n%s\n\n%s", want, before, after)
		}
	}
	if s.Pushes[1].Approval.Votes = nil; hasVotes(s.Pushes[1]) {
		t.Error("a request without votes counts as one with votes")
	}
}
