package console

import (
	"fmt"
	"html/template"
	"strings"
	"time"

	"github.com/creto-systems/creto/evidence/timeline"
	"github.com/creto-systems/creto/oversight/approvalapi"
	"github.com/creto-systems/creto/oversight/display"
)

var templateFuncs = template.FuncMap{
	"text":      display.Text,
	"meters":    timeline.MeterWords,
	"json":      display.JSON,
	"time":      func(ns int64) template.HTML { return timeElement(ns, "absolute") },
	"relative":  func(ns int64) template.HTML { return timeElement(ns, "relative") },
	"duration":  formatDuration,
	"csv":       csvURL,
	"plural":    plural,
	"link":      display.Link,
	"runTitle":  approvalapi.TaskTitle,
	"taskFacts": approvalapi.TaskFacts,
	"list":      func(items ...any) []any { return items },
}

// timeElement shows a time in UTC, like every page. console.js rewrites a relative one.
func timeElement(ns int64, style string) template.HTML {
	t := time.Unix(0, ns).UTC()
	return template.HTML(fmt.Sprintf(`<time datetime="%s" data-style="%s">%s</time>`, t.Format(time.RFC3339), style, t.Format("Jan 2, 2006, 15:04 UTC")))
}

// formatDuration returns a duration in its two largest units, such as "1 hour 30 minutes".
func formatDuration(ns int64) string {
	var parts []string
	rest := time.Duration(ns)
	for _, unit := range []struct {
		name string
		size time.Duration
	}{{"day", 24 * time.Hour}, {"hour", time.Hour}, {"minute", time.Minute}, {"second", time.Second}} {
		if rest >= unit.size && len(parts) < 2 {
			parts = append(parts, plural(int64(rest/unit.size), unit.name))
			rest %= unit.size
		}
	}
	if len(parts) == 0 {
		return "0 seconds"
	}
	return strings.Join(parts, " ")
}

// plural returns an integer and a noun, such as "2 approvals".
func plural(count any, noun string) string {
	n := fmt.Sprint(count)
	if n != "1" {
		noun += "s"
	}
	return n + " " + noun
}
