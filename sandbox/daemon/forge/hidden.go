package forge

import (
	"slices"
	"strings"

	"github.com/yuin/goldmark/ast"
	"github.com/yuin/goldmark/parser"
	"github.com/yuin/goldmark/text"

	"github.com/creto-systems/creto/internal/lazy/regexp"
)

const removedMark = "[hidden text removed]"

var (
	invisible = regexp.MustCompile(`\p{Cf}+`)
	footnote  = regexp.MustCompile(`^\s*\[\^[^\]]+\]:`) // which a page shows only if the text refers to it
)

// removeHidden replaces what the page of an issue does not show to the writer who labels it: HTML
// comments, the definitions of links and footnotes, and invisible characters.
func removeHidden(markdown string) string {
	isDefinition, isHTML := classify([]byte(markdown))
	var shown strings.Builder
	var inComment, wasHidden bool
	for i := range len(markdown) {
		inComment = inComment || isHTML[i] && strings.HasPrefix(markdown[i:], "<!--")
		hidden := inComment || isDefinition[i]
		if !hidden {
			shown.WriteByte(markdown[i])
		} else if !wasHidden {
			shown.WriteString(removedMark)
		}
		wasHidden = hidden
		if isHTML[i] && strings.HasSuffix(markdown[:i+1], "-->") {
			inComment = false
		}
	}
	return invisible.ReplaceAllString(shown.String(), removedMark)
}

// classify says for each byte of a Markdown text whether it is in a definition, and in raw HTML.
func classify(source []byte) (isDefinition, isHTML []bool) {
	isDefinition, isHTML = make([]bool, len(source)), make([]bool, len(source))
	mark := func(marks []bool, segments ...text.Segment) {
		for _, s := range segments {
			for i := max(s.Start, 0); i < s.Stop; i++ {
				marks[i] = true
			}
		}
	}
	all := func(s *text.Segments) []text.Segment { return s.Sliced(0, s.Len()) }
	commonMark := parser.NewParser(
		parser.WithBlockParsers(parser.DefaultBlockParsers()...),
		parser.WithInlineParsers(parser.DefaultInlineParsers()...),
		parser.WithParagraphTransformers(parser.DefaultParagraphTransformers()...),
	)
	_ = ast.Walk(commonMark.Parse(text.NewReader(source)), func(node ast.Node, _ bool) (ast.WalkStatus, error) {
		switch n := node.(type) {
		case *ast.LinkReferenceDefinition:
			mark(isDefinition, all(n.Lines())...)
		case *ast.Paragraph, *ast.TextBlock:
			lines := all(n.Lines())
			if i := slices.IndexFunc(lines, func(line text.Segment) bool { return footnote.MatchString(string(line.Value(source))) }); i >= 0 {
				mark(isDefinition, lines[i:]...)
			}
		case *ast.HTMLBlock:
			mark(isHTML, all(n.Lines())...)
			mark(isHTML, n.ClosureLine)
		case *ast.RawHTML:
			mark(isHTML, all(n.Segments)...)
		}
		return ast.WalkContinue, nil
	})
	return isDefinition, isHTML
}
