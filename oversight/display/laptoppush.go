package display

import (
	"fmt"
	"strconv"

	"github.com/creto-systems/creto/oversight/origin"
	"github.com/creto-systems/creto/sandbox/runspec"
)

// laptopPush adds the refs and commits of a shell command's push, as its client reports them.
func (s *Summary) laptopPush(r Request) {
	from, others := origin.Split(r.Memory)
	if r.Operation != "tool.Bash" || from.Client == "" {
		return
	}
	updates, unlisted := origin.DecodePush(others)
	for _, u := range updates {
		verb, commits := updatePhrase(u.Old, u.New)
		text := fmt.Sprintf("%s%s%s (as reported by %s)", verb, strconv.Quote(u.Ref), commits, from.ClientAndVersion())
		s.Facts = append(s.Facts, NewFact("Push", text, ""))
		if isZero(u.New) {
			s.warn("%s", Line(fmt.Sprintf("This push deletes %s.", strconv.Quote(u.Ref))))
			continue
		}
		review := runspec.Review{Ref: u.Ref, Added: u.Added, Discarded: u.Discarded, Subjects: u.AddedCommits}
		if u.Unknown {
			review.Unknown = "the agent's machine could not compare them"
		}
		s.review(review, isZero(u.Old))
		for _, commit := range u.DiscardedCommits {
			s.Facts = append(s.Facts, Fact{Label: "Discarded", Text: Excerpt(commit, 2*maxPhraseValue)})
		}
	}
	if unlisted > 0 {
		s.warn("This push changes %s, which are not listed.", count(unlisted, "more ref"))
	}
}
