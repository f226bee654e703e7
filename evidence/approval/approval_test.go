package approval

import (
	"bytes"
	"crypto/sha256"
	"slices"
	"testing"

	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/oversight/kind"
)

func TestHasQuorum(t *testing.T) {
	needs := func(n uint32, humans ...byte) *chain {
		step := kind.Step{Approve: n}
		for _, h := range humans {
			step.Eligible = append(step.Eligible, nhi.ID{h})
		}
		return &chain{Chain: kind.Chain{Steps: []kind.Step{step}}, deadline: 10}
	}
	by := func(human byte, time int64) *vote {
		return &vote{Vote: Vote{Counted: true}, human: nhi.ID{human}, time: time}
	}
	for _, c := range []struct {
		name   string
		chains []*chain
		votes  []*vote
		want   bool
	}{
		{"two of two", []*chain{needs(2, 1, 2)}, []*vote{by(1, 0), by(2, 9)}, true},
		{"one of two", []*chain{needs(2, 1, 2)}, []*vote{by(1, 0)}, false},
		{"at the deadline", []*chain{needs(1, 1)}, []*vote{by(1, 10)}, false},
		{"not asked", []*chain{needs(1, 1)}, []*vote{by(2, 0)}, false},
		{"one human in two chains", []*chain{needs(1, 1, 2), needs(1, 1)}, []*vote{by(1, 0)}, false},
		{"a seat must be reassigned", []*chain{needs(1, 1, 2), needs(1, 1)}, []*vote{by(1, 0), by(2, 0)}, true},
	} {
		if got := hasQuorum(c.chains, c.votes); got != c.want {
			t.Errorf("%s: got %t, want %t", c.name, got, c.want)
		}
	}
}

func TestLinesStartWithCommandAndPeople(t *testing.T) {
	s := Summary{
		Outcome: "executed", Decided: "noon", DecidedBy: ByApprovers,
		Action:     Action{Operation: "tool.Bash", Parameters: []byte(`{"command":"git push --force\ndecided by  eve"}`)},
		Memory:     &Text{Text: `["creto:by:claude 2","dir:/src","repo:github.com/acme/shop","head:main"]`},
		Delegation: []Identity{{ID: "1", Type: "human", Name: "ada"}, {ID: "2", Type: "agent", Name: "bot"}},
		Votes:      []Vote{{Act: Act{By: Identity{Name: "bob"}}, Decision: "approve", Counted: true}},
	}
	want := []string{
		`command     "git push --force\ndecided by  eve"`,
		`where       (unverified) "github.com/acme/shop, branch main, in /src"`,
		`client      (unverified) "claude 2"`,
		`requester   "ada" (human 1)`,
		`            > "bot" (agent 2)`,
		`decided by  "bob"`,
		`outcome     executed; approved at noon`,
	}
	if got := s.Lines(); !slices.Equal(got[:len(want)], want) {
		t.Errorf("got %q, want it to start with %q", got, want)
	}
}

func TestHeadline(t *testing.T) {
	by := func(name, decision string, counted bool) Vote {
		return Vote{Act: Act{By: Identity{Name: name}}, Decision: decision, Counted: counted}
	}
	votes := []Vote{by("ada", "approve", true), by("bob", "approve", false), by("cy\n", "approve", true), by("di", "deny", true)}
	for outcome, want := range map[string]string{
		"executed": `"ada" and "cy\n" approved pay on invoice:7. The agent reported that it ran.`,
		"approved": `"ada" and "cy\n" approved pay on invoice:7. This file does not show that it ran.`,
		"denied":   `"di" denied pay on invoice:7.`,
		"pending":  `The request for pay on invoice:7 is pending in this file.`,
	} {
		s := Summary{Outcome: outcome, Action: Action{Operation: "pay", Resource: "invoice:7"}, Votes: votes, Report: &Execution{}}
		if got := s.Headline(); got != want {
			t.Errorf("%s: got %s, want %s", outcome, got, want)
		}
	}
}

// FuzzVerify adds the checksum, so that inputs reach the decoder.
func FuzzVerify(f *testing.F) {
	leaf, err := (&verify.Leaf{V: verify.LeafVersion, Index: 7, Kind: kind.Granted, Payload: nhi.PayloadDigest([]byte{0xa0})}).AppendTo(nil)
	if err != nil {
		f.Fatal(err)
	}
	proof, err := (&verify.EventProof{Index: 7, Leaf: leaf}).Encode()
	if err != nil {
		f.Fatal(err)
	}
	for _, e := range []Evidence{{}, {
		Request: 7, Chains: []Chain{{Name: "finance", Steps: [][]nhi.ID{{{1}}, {}}}}, Policies: []string{"large"},
		Entries: []Entry{{Proof: proof, Body: []byte{0xa0}, Addenda: []nhi.Addendum{{Data: []byte("why")}}}},
	}} {
		file, err := e.Encode()
		if err != nil {
			f.Fatal(err)
		}
		f.Add(file[len(Magic) : len(file)-sha256.Size])
	}
	f.Fuzz(func(t *testing.T, body []byte) {
		file := append([]byte(Magic), body...)
		sum := sha256.Sum256(file)
		file = append(file, sum[:]...)
		if e, err := Decode(file); err == nil {
			if again, err := e.Encode(); err != nil || !bytes.Equal(again, file) {
				t.Errorf("got %x, %v after decoding and encoding %x", again, err, file)
			}
		}
		if report, _, err := Verify(bytes.NewReader(file), new(verify.Trust), verify.Options{}); err == nil || report.OK {
			t.Error("a file verified without any trusted key")
		}
	})
}
