package kind

import "fmt"

// SkipHeader is the metadata of FetchMessages that has a Skip.
const SkipHeader = "creto-skip-messages"

// Skip asks a node to leave out the oldest messages of a mailbox, which the client cannot acknowledge yet.
// The node ignores it unless the last of them has that index, because a session's messages decrypt only in
// order, and an older one may have become deliverable.
type Skip struct {
	Count int
	Last  uint64
}

func (s Skip) String() string { return fmt.Sprintf("%d,%d", s.Count, s.Last) }

// ParseSkip reads the value of SkipHeader.
func ParseSkip(text string) (s Skip, err error) {
	if _, err := fmt.Sscanf(text, "%d,%d", &s.Count, &s.Last); err != nil || s.String() != text || s.Count < 1 || s.Count > MaxPending {
		return Skip{}, fmt.Errorf("%s %.60q is not COUNT,INDEX with a count from 1 to %d", SkipHeader, text, MaxPending)
	}
	return s, nil
}

// Apply returns the indices of deliverable messages, oldest first, without the skipped ones.
func (s Skip) Apply(indices []uint64) []uint64 {
	if s.Count == 0 || s.Count > len(indices) || indices[s.Count-1] != s.Last {
		return indices
	}
	return indices[s.Count:]
}
