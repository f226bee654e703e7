package yamlfile

import (
	"regexp"
	"unicode/utf8"

	"go.yaml.in/yaml/v3"
)

var lineBreak = regexp.MustCompile(`[\n\x{85}\x{2028}\x{2029}]`) // as the YAML parser counts lines

// offset returns where a node starts in the document's text. It scans each line once, however many
// values that has.
func (d *Document) offset(n *yaml.Node) int {
	if d.lineBreaks == nil {
		d.lineBreaks = append([][]int{{0, 0}}, lineBreak.FindAllIndex(d.text, -1)...)
		d.columns = map[int][]int{}
	}
	line := min(n.Line, len(d.lineBreaks))
	columns := d.columns[line]
	if columns == nil {
		columns = []int{d.lineBreaks[line-1][1]}
	}
	for len(columns) < n.Column {
		last := columns[len(columns)-1]
		_, size := utf8.DecodeRune(d.text[last:])
		columns = append(columns, last+size)
	}
	d.columns[line] = columns
	return columns[n.Column-1]
}
