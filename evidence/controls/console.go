package controls

import (
	_ "embed"
	"html/template"
	"strings"
	"sync"
)

// consoleText redefines blocks of the report in plainer words. It is no part of the format.
//
//go:embed console.html
var consoleText string

var (
	consolePage        = sync.OnceValue(func() *template.Template { return parseConsolePage(pageText) })
	consolePageOfNewer = sync.OnceValue(func() *template.Template { return parseConsolePage(pageTextV2) })
)

func parseConsolePage(report string) *template.Template {
	plainAuthor := strings.NewReplacer("(with the authority's key)", "(with the organization key)").Replace
	plainKey := strings.NewReplacer("the authority's key", "the organization key").Replace
	funcs := template.FuncMap{"splitChanges": splitChanges, "plainAuthor": plainAuthor, "plainKey": plainKey}
	return template.Must(parsePage(report, "").Funcs(funcs).Parse(consoleText))
}

// Body returns the report as a part of the console's page, whose events it links to.
func (s *Summary) Body() (template.HTML, error) {
	t := consolePage
	if s.Page != nil {
		t = consolePageOfNewer
	}
	var b strings.Builder
	err := t().ExecuteTemplate(&b, "body", s)
	return template.HTML(b.String()), err
}

// changeGroups separates the confirmations of change requests from before level 9, which do not say what changed.
type changeGroups struct{ Confirmations, Others *Table[Change] }

// splitChanges keeps the count of the omitted rows with the other changes.
func splitChanges(all *Table[Change]) changeGroups {
	groups := changeGroups{Confirmations: new(Table[Change]), Others: &Table[Change]{Count: all.Omitted()}}
	for _, row := range all.Shown {
		group := groups.Others
		if row.Kind == kindAccept && !row.ListsSteps && row.Weakens == "" {
			group = groups.Confirmations
		}
		group.Count++
		group.Shown = append(group.Shown, row)
	}
	return groups
}
