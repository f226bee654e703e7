package controls

import (
	"encoding/json"
	"fmt"
	"strings"

	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/oversight/control"
	"github.com/creto-systems/creto/oversight/origin"
)

const (
	// maxArguments is how many characters of a request's arguments a row of version 1 has.
	maxArguments = 4000
	// maxCellBytes fits a spreadsheet's cell. Version 2 cuts nothing, and moves longer arguments to a file.
	maxCellBytes = 32_000
)

// Values of Call.ArgumentsState.
const (
	argumentsIncluded  = "included"
	argumentsShortened = "shortened"
	argumentsInFile    = "in " + LongArgumentsFile
	argumentsAbsent    = "erased or withheld"
	argumentsMasked    = "masked and unproved"
	argumentsPruned    = "removed by retention"
)

// completeCall adds what a request's event and addenda say. A budget request has no event in the record.
func (d *deriver) completeCall(c *Call, e *control.Entry, ruleIDs []string, hasEvent bool) error {
	c.Sentence = d.sentence(c)
	if !hasEvent {
		c.Values = []Value{{Text: c.Arguments}}
		return nil
	}
	arguments, err := readEvent(c, e)
	if err != nil {
		return err
	}
	if arguments != nil {
		d.addArguments(c, ruleIDs, arguments)
	} else if e.Masked != nil {
		c.ArgumentsState = argumentsMasked
		d.addArguments(c, ruleIDs, e.Masked)
	}
	if d.newer != nil {
		describeMerge(c, arguments)
	}
	return nil
}

// readEvent adds where a call ran, and returns its arguments. They are nil if the record lacks them.
func readEvent(c *Call, e *control.Entry) ([]byte, error) {
	if len(e.Payload) == 0 {
		c.ArgumentsState = argumentsPruned
		return nil, nil
	}
	ev, err := nhi.DecodeEvent(e.Payload)
	if err != nil {
		return nil, err
	}
	body, err := control.DecodeCall(ev)
	if err != nil {
		return nil, err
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
	}
	return arguments, nil
}

func (d *deriver) addArguments(c *Call, ruleIDs []string, arguments []byte) {
	text, isCommand := commandOf(c.Operation, arguments)
	if runes := []rune(text); d.newer == nil && len(runes) > maxArguments {
		text, c.ArgumentsState = string(runes[:maxArguments]), argumentsShortened
	}
	c.Arguments = visible(text)
	switch {
	case d.newer == nil:
	case len(c.Arguments) > maxCellBytes:
		fmt.Fprintf(d.newer.longArguments, "Request %d:\n%s\n\n", c.Request, c.Arguments)
		if c.Arguments = ""; c.ArgumentsState == argumentsMasked {
			c.ArgumentsState += ", " + argumentsInFile
		} else {
			c.ArgumentsState = argumentsInFile
		}
	case isCommand:
		c.Values = []Value{{Text: visibleLines(text)}}
	default:
		d.newer.describeArguments(c, ruleIDs, arguments)
	}
}

// visibleLines is visible for text whose line breaks stay.
func visibleLines(text string) string {
	lines := strings.Split(text, "\n")
	for i, line := range lines {
		lines[i] = visible(line)
	}
	return strings.Join(lines, "\n")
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
	if (operation == "tool.Bash" || operation == origin.UnobservedPush) && json.Unmarshal(arguments, &members) == nil {
		if command, ok := members["command"].(string); ok {
			return command, true
		}
	}
	return string(arguments), false
}
