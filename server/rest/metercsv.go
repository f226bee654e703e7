package rest

import (
	"encoding/csv"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode"
)

// csv writes the rows in OpenMeter's layout. The customer's name and email stay empty, because they
// are personal data. Rows that belong to customers get a customer_id column.
func (a *meterAnswer) csv(w http.ResponseWriter, meter string, dims []string) {
	w.Header().Set("Content-Type", "text/csv")
	w.Header().Set("Content-Disposition", fmt.Sprintf("attachment; filename=%q", meter+".csv"))
	out := csv.NewWriter(w)
	write := func(cells []string, value string) {
		for i := range cells {
			cells[i] = textCell(cells[i])
		}
		_ = out.Write(append(cells, value)) // fails only if the client is gone
	}
	withCustomers := slices.ContainsFunc(a.Data, func(r meterResult) bool { return r.Customer != "" })
	header := []string{"window_start", "window_end", "subject", "customer_name", "customer_email"}
	if withCustomers {
		header = append(header, byCustomer)
	}
	write(append(header, dims...), "value")
	for _, r := range a.Data {
		cells := []string{r.Start.Format(time.RFC3339), r.End.Format(time.RFC3339), "", "", ""}
		if r.Subject != nil {
			cells[2] = *r.Subject
		}
		if withCustomers {
			cells = append(cells, r.Customer)
		}
		for _, d := range dims {
			cells = append(cells, r.GroupBy[d])
		}
		write(cells, r.Value.String())
	}
	out.Flush()
}

// textCell keeps a sender's text from acting as a spreadsheet formula or a terminal command.
func textCell(s string) string {
	var b strings.Builder
	if trimmed := strings.TrimLeft(s, " "); trimmed != "" && strings.ContainsRune("=+-@", rune(trimmed[0])) {
		b.WriteByte('\'')
	}
	for _, r := range s {
		if unicode.IsControl(r) || unicode.Is(unicode.Bidi_Control, r) {
			b.WriteString(strings.Trim(strconv.QuoteRune(r), "'"))
		} else {
			b.WriteRune(r)
		}
	}
	return b.String()
}
