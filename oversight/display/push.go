package display

import (
	"encoding/json"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/creto-systems/creto/oversight/amount"
	"github.com/creto-systems/creto/sandbox/runspec"
)

// pushUpdates writes the first ref updates of a git.push. The parameters have them all, with full IDs.
func (s *Summary) pushUpdates(d declarations, rest object, inRun bool) {
	var updates []object
	if json.Unmarshal(rest["updates"], &updates) != nil {
		return
	}
	separator := ": "
	for _, u := range updates[:min(len(updates), maxListed)] {
		from, _ := amount.StringOf(u["old"])
		to, _ := amount.StringOf(u["new"])
		verb, commits := updatePhrase(from, to)
		s.write(separator + verb)
		s.value(d, "", u["ref"], maxPhraseValue)
		s.write(commits)
		separator = ", "
	}
	if len(updates) > maxListed {
		s.write(", and " + count(len(updates)-maxListed, "more ref"))
	}
	var reviews []runspec.Review
	if inRun && json.Unmarshal(rest["reviews"], &reviews) == nil {
		delete(rest, "reviews")
	} else {
		reviews = nil
	}
	if inRun && string(rest["confidential"]) == "true" {
		delete(rest, "confidential")
		s.warn("%s", runspec.ConfidentialWarning)
	}
	if inRun && string(rest["run_repository"]) == "false" {
		s.warn("This push goes to another repository than the run's own, which other people may be able to read.")
	}
	var findings []string
	if inRun && json.Unmarshal(rest["findings"], &findings) == nil && len(findings) > 0 {
		delete(rest, "findings")
		s.warn("%s", runspec.FindingsWarning)
		for _, finding := range findings {
			s.Facts = append(s.Facts, NewFact("Finding", finding, ""))
		}
	}
	unreviewed := false
	for _, u := range updates {
		ref, _ := amount.StringOf(u["ref"])
		if i := slices.IndexFunc(reviews, func(r runspec.Review) bool { return r.Ref == ref }); i >= 0 {
			s.review(reviews[i], isZeroID(u["old"]))
		} else if !isZeroID(u["old"]) && !isZeroID(u["new"]) {
			unreviewed = true
		}
	}
	if unreviewed {
		s.warn("Moving an existing ref can be a force-push, which discards commits. Git's protocol does not say whether this is one.")
	}
	s.CoversPush = len(updates) == 1 && len(reviews) == 1 && rest["options"] == nil
	if string(rest["port"]) == "443" {
		delete(rest, "port")
	}
	omit(rest, "updates", "refs", "own_branches", "run_repository", "continues", "sandbox", "template")
}

// updatePhrase returns the words before and after the ref of an update.
func updatePhrase(from, to string) (verb, commits string) {
	switch {
	case isZero(to):
		return "delete ", fmt.Sprintf(" at %.12s", from)
	case isZero(from):
		return "create ", fmt.Sprintf(" at %.12s", to)
	}
	return "move ", fmt.Sprintf(" from %.12s to %.12s", from, to)
}

func isZero(id string) bool { return strings.Trim(id, "0") == "" }

// review adds the commits that one update adds and discards.
func (s *Summary) review(r runspec.Review, isNew bool) {
	ref := strconv.Quote(r.Ref)
	effect := fmt.Sprintf("%s gains %s, and none is discarded.", ref, count(r.Added, "commit"))
	switch {
	case r.Unknown != "" && isNew:
		effect = fmt.Sprintf("%s is new, so no commit is discarded. Its commits are unknown: %s", ref, r.Unknown)
	case r.Unknown != "":
		effect = fmt.Sprintf("It is unknown whether this push discards commits of %s: %s", ref, r.Unknown)
		s.warn("%s", Line(effect))
	case r.Discarded != 0:
		effect = fmt.Sprintf("This push discards %s of %s, and adds %d.", count(r.Discarded, "commit"), ref, r.Added)
		s.warn("%s", Line(effect))
	}
	s.Facts = append(s.Facts, NewFact("Effect", effect, ""))
	if r.URL != "" {
		s.Facts = append(s.Facts, NewFact("Diff", "", r.URL))
	}
	if r.Unknown != "" {
		return
	}
	for _, subject := range r.Subjects {
		s.Facts = append(s.Facts, Fact{Label: "Commit", Text: Excerpt(subject, 2*maxPhraseValue)})
	}
	if unlisted := r.Added - len(r.Subjects); unlisted > 0 {
		s.Facts = append(s.Facts, Fact{Label: "Not listed", Text: count(unlisted, "commit")})
	}
}

// omit removes parameters that add nothing to the sentence.
func omit(rest object, names ...string) {
	for _, name := range names {
		delete(rest, name)
	}
}

func isZeroID(id json.RawMessage) bool { return strings.Trim(string(id), `"0`) == "" }
