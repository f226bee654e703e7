package timeline

import (
	"html/template"
	"regexp"
	"strings"
	"time"

	"github.com/creto-systems/creto/oversight/display"
)

var (
	modelMeter = regexp.MustCompile(`[\w-]+(?:\.[\w-]+)+/\S*|\bllm_[a-z0-9_]+`)
	instant    = regexp.MustCompile(`\b\d{4}-\d\d-\d\dT[\d:]{8}Z`)
)

// MeterWords replaces the meters of model calls in text: llm_tokens_cache_read becomes "cache read tokens".
func MeterWords(text string) string {
	return modelMeter.ReplaceAllStringFunc(text, func(name string) string {
		if strings.Contains(name, "/") { // a path, such as a repository's
			return name
		}
		if rest, ok := strings.CutPrefix(name, "llm_tokens_"); ok {
			name = rest + " tokens"
		}
		return strings.ReplaceAll(strings.TrimPrefix(name, "llm_"), "_", " ")
	})
}

// reworded returns a part that reads differently on a page. Exports keep text, which programs read.
func reworded(text, shown string) Part {
	return Part{Text: display.Line(text), HTML: template.HTML(template.HTMLEscapeString(display.Line(shown)))}
}

// metered returns text that can have meters and times.
func metered(text string) Part {
	return reworded(text, instant.ReplaceAllStringFunc(MeterWords(text), func(s string) string {
		if t, err := time.Parse(time.RFC3339, s); err == nil {
			return t.Format("Jan 2, 2006, 15:04 UTC")
		}
		return s
	}))
}
