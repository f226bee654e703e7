package console

import (
	"encoding/hex"
	"encoding/json/jsontext"
	"strings"

	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/oversight/approvalapi"
	"github.com/creto-systems/creto/oversight/display"
	"github.com/creto-systems/creto/oversight/mask"
	"github.com/creto-systems/creto/oversight/tooldef"
)

// toolCard is the MCP tool of a request.
type toolCard struct {
	*approvalapi.Tool
	Code        string
	Description string
	Text        string // the whole definition
	Changes     []display.Change
}

// newToolCard returns nil for nil.
func newToolCard(t *approvalapi.Tool) *toolCard {
	if t == nil {
		return nil
	}
	card := &toolCard{Tool: t, Code: definitionCode(t.Digest)}
	if t.Definition == nil {
		return card
	}
	card.Description, card.Text = mask.Value("description", t.Definition.Description), definitionText(t.Definition)
	if t.Earlier == nil {
		return card
	}
	compare := func(name, before, after string) {
		if before != after {
			lines := func(text string) []string { return strings.SplitN(text, "\n", -len(text)) } // none if it is empty
			change := display.Compare(lines(before), lines(after))
			change.Name = name
			card.Changes = append(card.Changes, change)
		}
	}
	compare("Server", t.Earlier.Address, t.Address)
	if t.Earlier.TooLarge || t.Definition.TooLarge {
		compare("Description", mask.Value("description", t.Earlier.Description), card.Description)
	} else {
		compare("Definition", definitionText(t.Earlier), card.Text)
	}
	return card
}

// definitionCode returns the start of a definition's digest, or "" for zero.
func definitionCode(digest nhi.Digest) string {
	if digest == (nhi.Digest{}) {
		return ""
	}
	return hex.EncodeToString(digest[:6])
}

// definitionText returns a definition as indented JSON, with masks in place of credentials.
func definitionText(d *tooldef.Definition) string {
	if len(d.JSON) == 0 {
		return ""
	}
	text := jsontext.Value(string(mask.Arguments(d.JSON).Data))
	_ = text.Indent(jsontext.WithIndent("  ")) // or else it stays on one line
	return string(text)
}
