package consensus

import (
	"errors"
	"testing"

	"github.com/creto-systems/creto/test/lane"
)

// Large commands replicate, and take enough entries to keep the average within MaxCommandSize.
func TestProposeLarge(t *testing.T) {
	lane.Integration(t)
	n := newCluster(t, 3, nil, nil).leader().node
	if _, _, err := n.ProposeLarge(make([]byte, MaxLargeCommandSize+1)).Wait(t.Context()); !errors.Is(err, ErrTooLarge) {
		t.Errorf("got %v, want ErrTooLarge", err)
	}
	var indices [2]uint64
	for i := range indices {
		var err error
		if _, indices[i], err = n.ProposeLarge(make([]byte, MaxLargeCommandSize)).Wait(t.Context()); err != nil {
			t.Fatal(err)
		}
	}
	if entries := indices[1] - indices[0]; entries*MaxCommandSize < MaxLargeCommandSize {
		t.Errorf("got %d entries for %d bytes, want at most %d bytes each", entries, MaxLargeCommandSize, MaxCommandSize)
	}
}
