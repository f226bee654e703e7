package controls

import (
	"bytes"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/creto-systems/creto/internal/oversight/control"
	"github.com/creto-systems/creto/internal/oversight/origin"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/oversight/kind"
)

const (
	// maxArguments is how many characters of a request's arguments a row of version 1 has.
	maxArguments = 4000
	// maxCellBytes fits a spreadsheet's cell. Version 2 cuts nothing, and moves longer arguments to a file.
	maxCellBytes = 32_000
	// maxInlineBytes is how much of a value the page shows without folding it.
	maxInlineBytes = 600
)

// Values of Call.ArgumentsState.
const (
	argumentsIncluded  = "included"
	argumentsShortened = "shortened"
	argumentsInFile    = "in " + LongArgumentsFile
	argumentsAbsent    = "erased or withheld"
	argumentsPruned    = "removed by retention"
)

// Value is one argument, as the page shows it.
type Value struct {
	Name string // empty for a shell's command
	Text string
}

// Folded reports whether the page shows the value only on request.
func (v Value) Folded() bool { return len(v.Text) > maxInlineBytes }

// completeCall adds what a request's event and addenda say. A budget request has no event in the record.
func (d *deriver) completeCall(c *Call, e *control.Entry, hasEvent bool) error {
	c.Sentence = d.sentence(c)
	if !hasEvent {
		c.Values = []Value{{Text: c.Arguments}}
		return nil
	}
	if len(e.Payload) == 0 {
		c.ArgumentsState = argumentsPruned
		return nil
	}
	ev, err := nhi.DecodeEvent(e.Payload)
	if err != nil {
		return err
	}
	body, err := kind.DecodeRequestBody(ev.Body)
	if err != nil {
		return err
	}
	from := origin.Decode(addendum(e, body.Memory))
	c.Directory, c.Repository = visible(from.Directory), visible(from.Repository)
	c.Branch, c.Client = visible(from.Branch), visible(from.Client)
	arguments := body.Action.Parameters
	if body.Action.Erasable() {
		arguments = addendum(e, body.Action.Arguments)
	}
	if arguments == nil {
		c.ArgumentsState = argumentsAbsent
		return nil
	}
	d.addArguments(c, body.Action.Operation, arguments)
	return nil
}

func (d *deriver) addArguments(c *Call, operation string, arguments []byte) {
	text, isCommand := commandOf(operation, arguments)
	if runes := []rune(text); d.newer == nil && len(runes) > maxArguments {
		text, c.ArgumentsState = string(runes[:maxArguments]), argumentsShortened
	}
	c.Arguments = visible(text)
	switch {
	case d.newer == nil:
	case len(c.Arguments) > maxCellBytes:
		fmt.Fprintf(d.newer.longArguments, "Request %d:\n%s\n\n", c.Request, c.Arguments)
		c.Arguments, c.ArgumentsState = "", argumentsInFile
	case isCommand:
		c.Values = []Value{{Text: visibleLines(text)}}
	default:
		decoder := json.NewDecoder(bytes.NewReader(arguments))
		decoder.UseNumber()
		var decoded any
		if decoder.Decode(&decoded) != nil {
			decoded = text
		}
		c.Values = appendValues(nil, "", decoded)
	}
}

// appendValues lists the strings, numbers and booleans in a JSON value, each under its path.
func appendValues(list []Value, path string, value any) []Value {
	switch x := value.(type) {
	case map[string]any:
		for _, name := range slices.Sorted(maps.Keys(x)) {
			list = appendValues(list, strings.TrimPrefix(path+" / ", " / ")+visible(name), x[name])
		}
		return list
	case []any:
		for i, element := range x {
			list = appendValues(list, fmt.Sprintf("%s %d", path, i+1), element)
		}
		return list
	case nil:
		value = "none"
	}
	return append(list, Value{Name: path, Text: visibleLines(fmt.Sprint(value))})
}

// visibleLines is visible for text whose line breaks stay.
func visibleLines(text string) string {
	lines := strings.Split(text, "\n")
	for i, line := range lines {
		lines[i] = visible(line)
	}
	return strings.Join(lines, "\n")
}

var sentences = map[string]string{
	"tool.Bash":       "Run a command",
	"tool.PowerShell": "Run a PowerShell command",
	"tool.Edit":       "Edit a file",
	"tool.MultiEdit":  "Edit a file",
	"tool.Write":      "Write a file",
	"git.push":        "Push from a sandbox",
}

// sentence says what kind of call it is. A tool's resource is the caller's own account, so it is left out.
func (d *deriver) sentence(c *Call) string {
	family, name, _ := strings.Cut(c.Operation, ".")
	server, tool, isMCP := strings.Cut(name, ".")
	resource := c.Resource
	if id, err := nhi.ParseID(strings.TrimPrefix(resource, "account:")); err == nil {
		resource = "the account " + d.name(id)
	}
	switch {
	case sentences[c.Operation] != "":
		return sentences[c.Operation]
	case family == "tool":
		return "Use the tool " + name
	case family == "mcp" && isMCP:
		return "Call " + tool + " on the MCP server " + server
	case c.Arguments != "": // only a budget request has them yet
		return "Change the budget of " + resource
	}
	return "Do " + c.Operation + " on " + resource
}

func addendum(e *control.Entry, digest nhi.Digest) []byte {
	for _, a := range e.Addenda {
		if nhi.AddendumDigest(a) == digest {
			return a.Data
		}
	}
	return nil
}

// commandOf returns the command of a shell call, and otherwise all arguments as JSON.
func commandOf(operation string, arguments []byte) (text string, isCommand bool) {
	var members map[string]any // a struct would also accept "Command"
	if operation == "tool.Bash" && json.Unmarshal(arguments, &members) == nil {
		if command, ok := members["command"].(string); ok {
			return command, true
		}
	}
	return string(arguments), false
}
