package display

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
)

// pushUpdates writes the first ref updates of a git.push. The parameters have them all, with full IDs.
func (s *Summary) pushUpdates(d declarations, rest object) {
	var updates []object
	if json.Unmarshal(rest["updates"], &updates) != nil {
		return
	}
	separator := ": "
	for _, u := range updates[:min(len(updates), maxListed)] {
		from, _ := stringOf(u["old"])
		to, _ := stringOf(u["new"])
		verb, commits := "move ", fmt.Sprintf(" from %.12s to %.12s", from, to)
		if isZeroID(u["new"]) {
			verb, commits = "delete ", fmt.Sprintf(" at %.12s", from)
		} else if isZeroID(u["old"]) {
			verb, commits = "create ", fmt.Sprintf(" at %.12s", to)
		}
		s.write(separator + verb)
		s.value(d, "", u["ref"], maxPhraseValue)
		s.write(commits)
		separator = ", "
	}
	if len(updates) > maxListed {
		s.write(", and " + count(len(updates)-maxListed, "more ref"))
	}
	if slices.ContainsFunc(updates, func(u object) bool { return !isZeroID(u["old"]) && !isZeroID(u["new"]) }) {
		s.warn("Moving an existing ref can be a force-push, which discards commits. Git's protocol does not say whether this is one.")
	}
	if string(rest["port"]) == "443" {
		delete(rest, "port")
	}
	for _, name := range []string{"updates", "refs", "own_branches", "sandbox", "template"} { // they add nothing to the sentence
		delete(rest, name)
	}
}

func isZeroID(id json.RawMessage) bool { return strings.Trim(string(id), `"0`) == "" }
