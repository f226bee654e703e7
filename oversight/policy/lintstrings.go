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

// lintStrings warns about the values in a policy's files that have two readings. Those in Cedar are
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
	warnAbout := func(file string) yamlfile.Option {
		return yamlfile.Warn(func(warning string) { warnings = append(warnings, file+": "+warning) })
	}
	// Body reports the errors.
	_ = yamlfile.DecodeConfig([]byte(s.Chains), new([]Chain), warnAbout(cmp.Or(s.ChainsName, ChainsFile)))
	_ = yamlfile.DecodeConfig([]byte(s.Totals), new([]Total), warnAbout(cmp.Or(s.TotalsName, TotalsFile)))
	return warnings
}
