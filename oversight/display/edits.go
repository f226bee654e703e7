package display

import (
	"encoding/json"
	"fmt"
	"html/template"
	"regexp"
	"slices"
	"strings"

	"github.com/creto-systems/creto/oversight/amount"
)

// maxCompared is the size of the largest arguments that are shown as a diff.
const maxCompared = 128 << 10

// Arguments are an action's parameters for a page.
type Arguments struct {
	All     []Parameter
	Changes []Change    // only for a file edit
	Others  []Parameter // what Changes do not show
}

// ArgumentsOf lists the members of a canonical JSON object, and shows a file edit as a diff.
func ArgumentsOf(operation string, parameters []byte) Arguments {
	a := Arguments{All: Parameters(parameters)}
	var members object
	if len(parameters) > maxCompared || json.Unmarshal(parameters, &members) != nil {
		return a
	}
	switch patch, isText := amount.StringOf(members["command"]); {
	case operation == "tool.apply_patch" && isText:
		a.Changes = []Change{{"Patch", patch, strings.Count(patch, "\n+"), strings.Count(patch, "\n-")}}
		delete(members, "command")
	case operation == "tool.Edit":
		a.Changes = takeEdit(members, "Change")
	case operation == "tool.MultiEdit":
		var edits []object
		if json.Unmarshal(members["edits"], &edits) != nil {
			return a
		}
		delete(members, "edits")
		for i, edit := range edits {
			name := fmt.Sprintf("edits[%d]", i)
			if a.Changes = append(a.Changes, takeEdit(edit, name)...); len(edit) > 0 {
				rest, _ := json.Marshal(edit) // it was JSON
				a.Others = append(a.Others, Parameter{Name: template.HTML(name), Value: JSON(string(rest))})
			}
		}
	default:
		return a
	}
	rest, _ := json.Marshal(members)
	a.Others = append(Parameters(rest), a.Others...)
	return a
}

// takeEdit removes the two texts from an edit, and compares them. A carriage return is part of its line.
func takeEdit(edit object, name string) []Change {
	before, hasBefore := amount.StringOf(edit["old_string"])
	after, hasAfter := amount.StringOf(edit["new_string"])
	if !hasBefore || !hasAfter || before == after {
		return nil
	}
	delete(edit, "old_string")
	delete(edit, "new_string")
	lines := func(text string) []string { return strings.SplitN(text, "\n", -len(text)) } // none if it is empty
	change := Compare(lines(before), lines(after))
	change.Name = name
	return []Change{change}
}

var diffWord = regexp.MustCompile(`[\pL\pN_]+|.`)

// HTML returns the diff with colors. Where lines replace as many others, it marks the changed words.
func (c Change) HTML() template.HTML {
	text := validUTF8(c.Text)
	lines := strings.Split(text, "\n")
	run := func(from int, mark string) (n int) {
		for from+n < len(lines) && strings.HasPrefix(lines[from+n], mark) {
			n++
		}
		return n
	}
	others := make([]string, len(lines)) // the line that each replaces, or is replaced by
	for i := 0; i < len(lines); i++ {
		n := run(i, "-")
		if run(i+n, "+") == n {
			copy(others[i:], slices.Concat(lines[i+n:i+2*n], lines[i:i+n]))
		}
		i += n
	}
	var colors []span
	at := 0
	for i, line := range lines {
		end := at + len(line)
		class := map[string]string{"+": "hl-added", "-": "hl-removed", "@": "hl-keyword", "*": "hl-keyword"}[line[:min(1, len(line))]]
		from, to := end, end
		if others[i] != "" {
			if head, tail := commonWords(line[1:], others[i][1:]); head+tail > 0 {
				from, to = at+1+head, end-tail
			}
		}
		colors = append(colors, span{at, from, class}, span{from, to, class + " hl-changed"}, span{to, end, class})
		at = end + 1
	}
	return template.HTML(`<bdi dir="ltr">` + render(text, colors) + "</bdi>")
}

// commonWords returns the size of the words that two lines share at their start and at their end.
func commonWords(line, other string) (head, tail int) {
	a, b := diffWord.FindAllString(line, -1), diffWord.FindAllString(other, -1)
	for ; len(a) > 0 && len(b) > 0 && a[0] == b[0]; a, b = a[1:], b[1:] {
		head += len(a[0])
	}
	for i := 1; i <= min(len(a), len(b)) && a[len(a)-i] == b[len(b)-i]; i++ {
		tail += len(a[len(a)-i])
	}
	return head, tail
}
