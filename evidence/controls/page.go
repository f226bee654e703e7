package controls

import (
	_ "embed"
	"html/template"
	"io"
	"strings"
	"sync"
)

// Each version has its own page, because a page's bytes are part of the format.
var (
	//go:embed report.html
	pageText string
	//go:embed report.css
	style string
	//go:embed report2.html
	pageTextV2 string
	//go:embed report2.css
	styleV2 string
)

// Style is the style sheet of Body.
var Style = style + styleV2

var (
	page        = sync.OnceValue(func() *template.Template { return parsePage(pageText, style) })
	pageOfNewer = sync.OnceValue(func() *template.Template { return parsePage(pageTextV2, Style) })
)

func parsePage(text, css string) *template.Template {
	return template.Must(template.New("page").Funcs(template.FuncMap{
		"style":   func() template.CSS { return template.CSS(css) },
		"when":    func(t string) string { return strings.NewReplacer("T", " ", "Z", "").Replace(t) },
		"seconds": secondsText,
	}).Parse(text))
}

// secondsText shortens a result of timeText to the second.
func secondsText(t string) string {
	if len(t) != len(timeText(0)) || !strings.HasSuffix(t, "Z") {
		return t
	}
	return strings.Replace(t[:len("2006-01-02T15:04:05")], "T", " ", 1)
}

func (s *Summary) template() *template.Template {
	if s.Page != nil {
		return pageOfNewer()
	}
	return page()
}

func (s *Summary) writePage(w io.Writer) error { return s.template().Execute(w, s) }
