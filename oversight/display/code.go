package display

import (
	"html/template"
	"strings"

	"github.com/creto-systems/creto/internal/lazy/regexp"
)

// Language selects the colors of a text.
type Language int

// The languages that have colors in the console's code.css.
const (
	Plain Language = iota
	Shell
	SQL
	Cedar
	Diff // a unified diff

	// The two sides of a replacement.
	removedText
	addedText
)

// maxColored is the size of the largest text that gets colors.
const maxColored = 256 << 10

// A grammar has one class for each group of its pattern. No grammar dims comments: a mistake about
// where one starts would make code that runs look harmless.
type grammar struct {
	pattern regexp.Regexp
	classes []string
}

const sqlKeywords = `add|all|and|as|asc|begin|between|by|cascade|case|column|commit|create|database|desc|distinct|else|end|` +
	`exists|from|group|having|if|in|index|inner|insert|into|is|join|left|like|limit|not|null|on|or|order|outer|` +
	`returning|right|rollback|schema|select|set|table|then|to|union|using|values|view|when|where|with`

var grammars = map[Language]grammar{
	Shell: {
		regexp.MustCompile(`(?s)\\.|('[^']*'|"(?:[^"\\]|\\.)*")|(\$\w+|\$\{\w+\})|(?:^|([;&|\n({` + "`" + `]+|\$\())[ \t]*([\w./][\w./+-]*)|[ \t](--?\w[\w-]*)|([;&|<>()]+)`),
		[]string{"hl-string", "hl-value", "hl-operator", "hl-keyword", "hl-value", "hl-operator"},
	},
	SQL: {
		regexp.MustCompile(`(?i)('[^']*')|\b(alter|delete|drop|grant|revoke|truncate|update)\b|\b(` + sqlKeywords + `)\b|\b(\d+(?:\.\d+)?)\b|(;)`),
		[]string{"hl-string", "hl-operator", "hl-keyword", "hl-value", "hl-operator"},
	},
	Cedar: {
		regexp.MustCompile(`//.*|("(?:[^"\\]|\\.)*")|\b(forbid)\b|\b(permit|when|unless|if|then|else|in|has|like|is)\b|(@\w+|\b(?:\d+|true|false)\b)`),
		[]string{"hl-string", "hl-operator", "hl-keyword", "hl-value"},
	},
	removedText: {regexp.MustCompile(`(.+)`), []string{"hl-removed"}},
	addedText:   {regexp.MustCompile(`(.+)`), []string{"hl-added"}},
	Diff: {
		regexp.MustCompile(`(?m)^(?:((?:diff |@@|\*\*\* ).*)|(\+.*)|(-.*))`),
		[]string{"hl-keyword", "hl-added", "hl-removed"},
	},
}

// Code is Text with colors, from left to right. The text and its markers are those of Text.
func Code(s string, language Language) template.HTML {
	s = validUTF8(s)
	var colors []span
	if g, ok := grammars[language]; ok && len(s) <= maxColored {
		for _, match := range g.pattern().FindAllStringSubmatchIndex(s, -1) {
			for i, class := range g.classes {
				if start, end := match[2*i+2], match[2*i+3]; start < end {
					colors = append(colors, span{start, end, class})
				}
			}
		}
	}
	return template.HTML(`<bdi dir="ltr">` + render(s, colors) + "</bdi>")
}

// Lines returns Code for each line of a text, for a listing with line numbers.
func Lines(s string, language Language) (lines []template.HTML) {
	for line := range strings.SplitSeq(strings.TrimSuffix(s, "\n"), "\n") {
		lines = append(lines, Code(line, language))
	}
	return lines
}

var (
	patchStart = regexp.MustCompile(`^(diff --git |--- .*\n\+\+\+ |@@ -\d|\*\*\* Begin Patch)`)
	sqlStart   = regexp.MustCompile(`(?is)^\s*(select\s.*\sfrom|insert\s+into|update\s+\S+\s+set|delete\s+from|with\s+\w+\s+as|(create|alter|drop|truncate)\s+(table|index|view|schema|database))\b`)
)

// languageOf guesses the language of a parameter from its name and its start.
func languageOf(name, text string) Language {
	name, text = strings.ToLower(name), text[:min(len(text), 1024)]
	switch {
	case name == "old_string" || name == "oldtext":
		return removedText
	case name == "new_string" || name == "newtext":
		return addedText
	case name == "diff" || name == "patch" || patchStart.MatchString(text):
		return Diff
	case name == "command" || name == "cmd" || name == "script":
		return Shell
	case name == "sql" || sqlStart.MatchString(text):
		return SQL
	}
	return Plain
}
