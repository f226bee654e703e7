//go:build !js

package evidence

import (
	_ "embed"
	"fmt"
	"html/template"
	"strings"
)

//go:embed report.html
var reportTemplate string

var reportPage = template.Must(template.New("report").Funcs(template.FuncMap{
	"class": ClassText, "period": periodLines, "verdict": verdictText,
}).Parse(reportTemplate))

// HTML renders the report as one page without scripts or external resources.
func (r *Report) HTML() (string, error) {
	var b strings.Builder
	err := reportPage.Execute(&b, r)
	return b.String(), err
}

// verdictText is the first line of a report.
func verdictText(r *Report) string {
	failed := 0
	for _, f := range r.Files {
		if !f.OK {
			failed++
		}
	}
	switch {
	case failed == 0 && len(r.Files) == 1:
		return "PASS, the file is valid"
	case failed == 0:
		return fmt.Sprintf("PASS, all %d files are valid", len(r.Files))
	case len(r.Files) == 1:
		return "FAILED, the file did not verify"
	}
	return fmt.Sprintf("FAILED, %d of %d files did not verify", failed, len(r.Files))
}
