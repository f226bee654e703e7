package runspec

import "testing"

func TestPushWarning(t *testing.T) {
	if got := (&Push{Confidential: true}).Warning(); got != ConfidentialWarning {
		t.Errorf("got %q, want the warning about a confidential issue", got)
	}
	updates := []Update{{Ref: "main", Old: "a1"}, {Ref: "next", Old: "b2"}, {Ref: "new", Old: "00"}}
	for want, reviews := range map[string][]Review{
		"":                              {{Ref: "main", Added: 2}, {Ref: "new", Unknown: "no API"}},
		"This push discards 1 commit.":  {{Ref: "main", Discarded: 1}},
		"This push discards 3 commits.": {{Ref: "main", Discarded: 1}, {Ref: "next", Discarded: 2}},
		"This push discards commits.":   {{Ref: "main", Discarded: 1}, {Ref: "next", Unknown: "no API"}},

		"It is unknown whether this push discards commits.": {{Ref: "main", Discarded: 1, Unknown: "no API"}},
	} {
		push := Push{Updates: updates, Reviews: reviews}
		if got := push.Warning(); got != want {
			t.Errorf("%+v: got %q, want %q", reviews, got, want)
		}
	}
}
