package kind

import (
	"slices"
	"testing"
)

func TestSkipOmitsOnlyWhatTheClientHasSeen(t *testing.T) {
	pending := []uint64{3, 5, 8}
	for skip, want := range map[Skip][]uint64{{}: pending, {2, 5}: {8}, {3, 8}: {}, {1, 5}: pending, {4, 8}: pending} {
		if got := skip.Apply(pending); !slices.Equal(got, want) {
			t.Errorf("%v: got %v, want %v", skip, got, want)
		}
	}
}

func FuzzParseSkip(f *testing.F) {
	for _, seed := range []string{"2,5", "0,5", "-1,5", "2,5,", "10001,1", ""} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, text string) {
		if s, err := ParseSkip(text); err == nil && (s.String() != text || s.Count < 1 || s.Count > MaxPending) {
			t.Errorf("%q: got %v, want an error", text, s)
		}
	})
}
