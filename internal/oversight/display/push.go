package display

import (
	"encoding/json"
	"fmt"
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
		if strings.Trim(to, "0") == "" {
			verb, commits = "delete ", fmt.Sprintf(" at %.12s", from)
		} else if strings.Trim(from, "0") == "" {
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
	for _, name := range []string{"updates", "refs", "own_branches"} { // the others follow from updates
		delete(rest, name)
	}
}
