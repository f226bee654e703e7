package table

import (
	"encoding/csv"
	"io"
	"regexp"
	"strings"
)

var negativeNumber = regexp.MustCompile(`^-[0-9]+(\.[0-9]+)?$`)

// WriteCSV writes a table in which a spreadsheet reads no cell as a formula. Negative numbers stay
// numbers.
func WriteCSV(w io.Writer, header []string, rows [][]string) error {
	records := make([][]string, 0, len(rows)+1)
	for _, row := range append([][]string{header}, rows...) {
		record := make([]string, len(row))
		for i, cell := range row {
			if record[i] = cell; !negativeNumber.MatchString(cell) {
				record[i] = SpreadsheetText(cell, " \"\t\r\n")
			}
		}
		records = append(records, record)
	}
	return csv.NewWriter(w).WriteAll(records)
}

// SpreadsheetText puts an apostrophe wherever a spreadsheet could start a formula: at the start of
// the cell, and after a semicolon, which separates cells in many locales. The characters in padding
// can come before a formula.
func SpreadsheetText(cell, padding string) string {
	if rest := strings.TrimLeft(cell, padding); !strings.Contains(cell, ";") {
		if rest != "" && strings.ContainsRune("=+-@", rune(rest[0])) {
			return "'" + cell
		}
		return cell
	}
	parts := strings.Split(cell, ";")
	for i, part := range parts {
		parts[i] = SpreadsheetText(part, padding)
	}
	return strings.Join(parts, ";")
}
