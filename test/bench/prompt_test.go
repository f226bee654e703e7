package main

import (
	"encoding/json"
	"slices"
	"testing"

	"github.com/creto-systems/creto/test/lane"
)

func TestCodingSessionRepeatsOnlyEarlierTurns(t *testing.T) {
	lane.Long(t)
	seen := map[string]bool{}
	count := func(body []byte) (repeated, added int) {
		var request struct{ Messages, Tools []json.RawMessage }
		if err := json.Unmarshal(body, &request); err != nil {
			t.Fatal(err)
		}
		for _, item := range slices.Concat(request.Messages, request.Tools) {
			if seen[string(item)] {
				repeated++
			} else {
				added++
			}
			seen[string(item)] = true
		}
		return repeated, added
	}
	s := newCodingSession(promptBytes)
	_, previous := count(s.extend())
	for range 2 {
		if repeated, _ := count(s.cold()); repeated != 0 {
			t.Errorf("cold request: got %d repeated items, want 0", repeated)
		}
		repeated, added := count(s.extend())
		if repeated != previous || added != 2 {
			t.Errorf("next turn: got %d repeated and %d new items, want %d and 2", repeated, added, previous)
		}
		previous += added
	}
	const requests = 200
	total := 0
	for range requests {
		total += len(s.extend())
	}
	if mean := total / requests >> 10; mean < 390 || mean > 410 {
		t.Errorf("got a mean size of %d KiB, want about 400", mean)
	}
}
