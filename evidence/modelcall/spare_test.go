package modelcall

import (
	"slices"
	"strings"
	"testing"

	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi"
)

func TestEvidenceOfSpare(t *testing.T) {
	for want, edit := range map[Status]func(*call){
		Settled: func(c *call) { c.settle.Sent = 5e9 },
		Unused:  func(c *call) { c.settle = kind.CallSettleBody{Call: c.settle.Call, Unused: true} },
	} {
		w := newWorld()
		r, s, err := w.verify(w.evidence(func(c *call) { c.reserve.Spare = 1; edit(c) }), Bodies{})
		if err != nil {
			t.Fatal(err)
		}
		if s.Status != want || !s.Spare || (s.Sent == "1970-01-01T00:00:05Z") != (want == Settled) {
			t.Errorf("got the summary %+v, want a %s spare", s, want)
		}
		text := strings.Join(slices.Concat(r.Statement, r.NotProved), "\n")
		for _, phrase := range []string{"policy saw the spare's amount and time", map[Status]string{Settled: "when the call was sent", Unused: "that no call used the spare"}[want]} {
			if !strings.Contains(text, phrase) {
				t.Errorf("%s: got %q, want %q in it", want, text, phrase)
			}
		}
	}
}

// The next turn's spare is reserved before the action, but its call cannot have proposed it.
func TestSpareSentAfterActionIsNoProposal(t *testing.T) {
	a := Action{Index: 10, Time: 100, Conversation: nhi.Digest{1}}
	for sent, want := range map[int64]bool{0: true, 99: true, 101: false} {
		b := &kind.CallSettleBody{Call: 9, Sent: sent, ToolCalls: []nhi.Digest{{2}}, Conversation: a.Conversation}
		if got, _ := a.proposedBy(b); got != want {
			t.Errorf("sent at %d: got a match: %t, want %t", sent, got, want)
		}
	}
}
