package change

import (
	"context"
	"errors"
	"slices"
	"testing"

	"github.com/creto-systems/creto/nhi"
)

var emptyBody = []byte{0xa0}

func TestPlanIsBounded(t *testing.T) {
	var p Plan
	for range MaxEvents {
		if err := p.Submit(t.Context(), Event{Kind: "a", Body: emptyBody}); err != nil {
			t.Fatal(err)
		}
	}
	if err := p.Submit(t.Context(), Event{}); err == nil || len(p.Events) != MaxEvents {
		t.Errorf("got %d events, %v, want %d and an error", len(p.Events), err, MaxEvents)
	}
	// Equal events, and equal plans, must have different digests.
	seen := make(map[nhi.Digest]bool)
	for range 2 {
		b, err := p.Bind(nhi.Digest{1}, nhi.ID{2}, nhi.ID{3})
		if err != nil {
			t.Fatal(err)
		}
		for _, d := range b.Digests() {
			seen[d] = true
		}
	}
	if len(seen) != 2*MaxEvents {
		t.Errorf("got %d digests, want %d", len(seen), 2*MaxEvents)
	}
	p.Events[7].Body = nil
	if _, err := p.Bind(nhi.Digest{1}, nhi.ID{2}, nhi.ID{3}); err == nil {
		t.Error("bound a plan with an event that has no body")
	}
}

func TestCommitResumesAndStops(t *testing.T) {
	b := &Bound{Events: []Event{{Kind: "a"}, {Kind: "b"}, {Kind: "c"}, {Kind: "d"}}}
	var got []nhi.Digest
	refused := errors.New("refused")
	err := b.Commit(t.Context(), 9, 1, func(_ context.Context, ev *nhi.Event, _ []nhi.Addendum) error {
		if index, ok := nhi.ConfirmationIndex(ev.Gateway.Token); !ok || index != 9 {
			t.Errorf("got confirmation %d, %t, want 9", index, ok)
		}
		if got = append(got, ev.ConfirmationDigest()); ev.Kind == "c" {
			return refused
		}
		return nil
	})
	if want := "step 3 of 4 (c): refused"; !errors.Is(err, refused) || err.Error() != want {
		t.Errorf("got %v, want %s", err, want)
	}
	if want := b.Digests()[1:3]; !slices.Equal(got, want) {
		t.Errorf("got events %x, want %x", got, want)
	}
}
