package console

import (
	"net/url"
	"strings"
	"testing"

	"github.com/creto-systems/creto/console/report"
	"github.com/creto-systems/creto/evidence/timeline"
	"github.com/creto-systems/creto/nhi/authz/roles"
)

func TestEventPagesShowTheSentence(t *testing.T) {
	engine, err := roles.New()
	if err != nil {
		t.Fatal(err)
	}
	e := report.Event{Account: "team", Fields: "{}", Row: &timeline.Row{
		Actor: timeline.Part{Text: "ada", Link: timeline.LinkPerson}, Session: "s", InputTokens: 1200,
		Text:  timeline.Sentence{{Text: "Called "}, {Text: "<b>", Link: timeline.LinkModel}},
		Notes: []timeline.Sentence{{{Text: "Request 4", Link: timeline.LinkRequest, Index: 4}}},
	}}
	for name, data := range map[string]any{"event": &e, "events": &report.Events{Rows: []report.Event{e}}} {
		var html strings.Builder
		p := page{Session: &session{engine: engine}, Data: reportPage{Report: data, Query: url.Values{}}}
		if err := parsedPage(t, name).ExecuteTemplate(&html, "content", p); err != nil {
			t.Fatal(err)
		}
		for _, want := range []string{"ada", "&lt;b&gt;", "1,200 in", "Request 4"} {
			if !strings.Contains(html.String(), want) {
				t.Errorf("%s: got a page without %q:\n%s", name, want, &html)
			}
		}
	}
}
