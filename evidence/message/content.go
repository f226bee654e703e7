package message

import (
	"bytes"
	"encoding/base64"
	"slices"
	"strings"
	"unicode/utf8"
)

// linePrefix starts every displayed line of content, so that content cannot imitate other output.
const linePrefix = "| "

// base64Line is the number of bytes in one displayed line of binary content.
const base64Line = 57

// Content is the JSON form of a message's content. Exactly one field is set.
type Content struct {
	Text   *string `json:"content,omitempty"`
	Base64 []byte  `json:"content_base64,omitempty"`
}

// NewContent returns text for UTF-8 that JSON and YAML readers preserve, and base64 otherwise.
func NewContent(content []byte) Content {
	if utf8.Valid(content) && !bytes.ContainsAny(content, "\x00\ufffe\uffff") {
		return Content{Text: new(string(content))}
	}
	return Content{Base64: content}
}

// Bytes returns the exact content.
func (c Content) Bytes() []byte {
	if c.Text != nil {
		return []byte(*c.Text)
	}
	return c.Base64
}

// Lines returns the content for display. The caller must escape control characters.
func (c Content) Lines() (lines []string) {
	if c.Text != nil {
		for line := range strings.Lines(*c.Text) {
			lines = append(lines, linePrefix+strings.TrimSuffix(line, "\n"))
		}
	}
	if len(c.Base64) > 0 {
		lines = append(lines, "binary content, in base64:")
		for chunk := range slices.Chunk(c.Base64, base64Line) {
			lines = append(lines, linePrefix+base64.StdEncoding.EncodeToString(chunk))
		}
	}
	return lines
}
