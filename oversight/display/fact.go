package display

import (
	"net/url"
	"strings"
)

// Fact is something that the ledger knows about a run. Text is a single line with the markers of Line.
type Fact struct {
	Label, Text string
	URL         string // an https link, or empty
}

// NewFact returns a fact about untrusted text. If link is not a valid Link, it becomes part of the text.
func NewFact(label, text, link string) Fact {
	if Link(link) == "" {
		return Fact{label, Line(strings.TrimSpace(text + " " + link)), ""}
	}
	return Fact{label, Line(text), link}
}

// Value returns the text followed by the link.
func (f Fact) Value() string { return strings.TrimSpace(f.Text + " " + f.URL) }

// Link returns an https URL unchanged. It returns "" for any other text, and for a URL whose
// credentials or characters could disguise its host.
func Link(text string) string {
	u, err := url.Parse(text)
	unusual := strings.ContainsFunc(text, func(r rune) bool { return r <= ' ' || r > '~' || r == '\\' })
	if err != nil || unusual || u.Scheme != "https" || u.Hostname() == "" || u.User != nil {
		return ""
	}
	return text
}
