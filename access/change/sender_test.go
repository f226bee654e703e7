package change

import (
	"errors"
	"slices"
	"testing"

	"github.com/creto-systems/creto/access/change/request"
)

func TestSplit(t *testing.T) {
	small, big := Event{Kind: "usage.import", Body: []byte{0xa0}}, Event{Kind: "book.store", Body: make([]byte, 60<<10)}
	for name, c := range map[string]struct {
		large    bool
		event    Event
		n        int
		requests int // 0 if it is refused
	}{
		"many events below level 8": {false, small, 200, 3},
		"many bytes below level 8":  {false, big, 20, 2},
		"the most events":           {true, small, request.MaxLargeEvents, 1},
		"too many events":           {true, small, request.MaxLargeEvents + 1, 0},
		"many bytes":                {true, big, 100, 1},
		"too many bytes":            {true, big, 1100, 0},
	} {
		requests, err := (&Sender{Large: c.large}).Split(slices.Repeat([]Event{c.event}, c.n))
		if len(requests) != c.requests || errors.Is(err, ErrNotMade) != (c.requests == 0) {
			t.Errorf("%s: got %d requests and %v, want %d", name, len(requests), err, c.requests)
		}
	}
}
