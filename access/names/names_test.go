package names

import (
	"errors"
	"math/rand/v2"
	"testing"

	"github.com/creto-systems/creto/nhi"
)

func TestResolveAccount(t *testing.T) {
	root := nhi.ID{100}
	d := NewDirectory(Account, root, []Entry{
		{ID: nhi.ID{1}, Name: "eng", Parent: root},
		{ID: nhi.ID{2}, Name: "bot", Parent: nhi.ID{1}},
		{ID: nhi.ID{3}, Name: "bot", Parent: root},
		{ID: nhi.ID{4}, Parent: root},
		{ID: nhi.ID{5}, Name: "R/D", Parent: nhi.ID{4}},
	})
	for name, want := range map[string]nhi.ID{
		"/": root, "eng": {1}, "eng/bot": {2}, "/eng/bot": {2}, "/bot": {3}, "R/D": {5}, nhi.ID{4}.String() + "/R/D": {5},
	} {
		if got, err := d.Resolve(name); err != nil || got != want {
			t.Errorf("Resolve(%q): got %s, %v, want %s", name, got, err, want)
		}
	}
	for _, name := range []string{"", "Eng", "D", "/R/D", "eng/"} {
		if _, err := d.Resolve(name); !errors.As(err, new(*NotFoundError)) {
			t.Errorf("Resolve(%q): got %v, want not found", name, err)
		}
	}
	_, err := d.Resolve("bot")
	if e, ok := errors.AsType[*AmbiguousError](err); !ok || len(e.Candidates) != 2 {
		t.Errorf("Resolve(bot): got %v, want two candidates", err)
	}
	for id, want := range map[nhi.ID]string{{1}: "eng", {2}: "/eng/bot", {3}: "/bot", {4}: nhi.ID{4}.String()} {
		if got := d.Label(id); got != want {
			t.Errorf("Label(%s): got %q, want %q", id, got, want)
		}
	}
}

// A label must never refer to another object, whatever names users choose.
func TestLabelsResolveToTheirOwner(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	choices := []string{"", "a", "b", "a/b", "/a", "/", nhi.ID{2}.String()}
	for range 300 {
		var entries []Entry
		for i := range byte(6) {
			entries = append(entries, Entry{
				ID: nhi.ID{i + 2}, Name: choices[random.IntN(len(choices))], Parent: nhi.ID{1 + byte(random.IntN(7))},
				Status: []string{"active", "revoked"}[random.IntN(2)],
			})
		}
		for _, kind := range []Kind{Account, Identity} {
			d := NewDirectory(kind, nhi.ID{1}, entries)
			for _, e := range entries {
				if got, err := d.Resolve(d.Label(e.ID)); err != nil || got != e.ID {
					t.Fatalf("%s label %q: got %s, %v, want %s", kind, d.Label(e.ID), got, err, e.ID)
				}
			}
		}
	}
}
