package policy

import (
	"cmp"
	"fmt"
	"regexp"
	"strings"

	"github.com/creto-systems/creto/internal/textfile"
	"github.com/creto-systems/creto/internal/yamlfile"
)

// cedarString matches a comment, or a string literal with the annotation that it belongs to.
var cedarString = regexp.MustCompile(`//.*|(@\w+\s*\(\s*)?"((?:[^"\\]|\\.)*)"`)

// lintStrings warns about the strings in Cedar that have two readings. They are
// never errors, because a rule can look for such text on purpose.
func (s *Source) lintStrings() (warnings []string) {
	for _, file := range []struct{ name, text string }{{cmp.Or(s.HardName, HardFile), s.Hard}, {cmp.Or(s.SoftName, SoftFile), s.Soft}} {
		for _, at := range cedarString.FindAllStringSubmatchIndex(file.text, -1) {
			if at[2] >= 0 || at[4] < 0 {
				continue
			}
			literal := file.text[at[4]:at[5]]
			if problem := yamlfile.LintString(literal); problem != "" {
				warnings = append(warnings, fmt.Sprintf(`%s:%d: in %s, %s. To keep a character, write its code, such as \u{a0}`,
					file.name, 1+strings.Count(file.text[:at[0]], "\n"), textfile.Quote(literal), problem))
			}
		}
	}
	return warnings
}
