package console

import (
	"mime"
	"strings"
	"time"

	"github.com/creto-systems/creto/internal/table"
)

func (r *request) wantsCSV() bool { return r.Form.Get("format") == "csv" }

// writeCSV answers with the download NAME.csv. A spreadsheet reads no cell as a formula.
func (r *request) writeCSV(name string, header []string, rows [][]string) error {
	r.w.Header().Set("Content-Type", "text/csv; charset=utf-8")
	r.w.Header().Set("Content-Disposition", mime.FormatMediaType("attachment", map[string]string{"filename": name + ".csv"}))
	_ = table.WriteCSV(r.w, header, rows) // fails only if the browser has gone
	return nil
}

// csvTime formats a time in ns for a CSV file. Zero gives an empty cell.
func csvTime(ns int64) string {
	if ns == 0 {
		return ""
	}
	return time.Unix(0, ns).UTC().Format(time.RFC3339)
}

// csvURL returns the address of a page's CSV export.
func csvURL(page string) string {
	if strings.Contains(page, "?") {
		return page + "&format=csv"
	}
	return page + "?format=csv"
}
