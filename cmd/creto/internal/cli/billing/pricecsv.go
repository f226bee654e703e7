package billing

import (
	"encoding/csv"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"

	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/meter/price"
)

// readPriceCSV reads rows below a header: meter, price, perhaps per; all other columns are dimensions.
func readPriceCSV(b []byte) (list []price.Charge, _ []string, err error) {
	rows, lines, err := readSheet(b)
	if err != nil {
		return nil, nil, err
	}
	if len(rows) == 0 {
		return nil, nil, errors.New("the file is empty")
	}
	header := rows[0]
	for i := range header {
		header[i] = strings.ToLower(header[i])
		if header[i] != "" && slices.Contains(header[:i], header[i]) {
			return nil, nil, fmt.Errorf("line %d: duplicate column %q", lines[0], header[i])
		}
	}
	if !slices.Contains(header, "meter") || !slices.Contains(header, "price") {
		return nil, nil, fmt.Errorf("line %d: the header needs the columns meter and price, but is %q", lines[0], strings.Join(header, ", "))
	}
	if len(rows) == 1 {
		return nil, nil, errors.New("the file has a header but no rows")
	}
	for i, row := range rows[1:] {
		c, err := chargeOf(header, row)
		if err != nil {
			return nil, nil, fmt.Errorf("line %d: %w", lines[i+1], err)
		}
		list = append(list, *c)
	}
	return list, nil, nil
}

// chargeOf makes a charge of one row.
func chargeOf(header, row []string) (*price.Charge, error) {
	c := &price.Charge{Where: map[string][]string{}, Tiers: make([]price.Tier, 1)}
	var name []string
	for i, column := range header {
		switch text := row[i]; column {
		case "meter":
			if err := kind.CheckMeter(text); err != nil {
				return nil, fmt.Errorf("%q: %w", text, err)
			}
			c.Meter = text
			name = append(name, text)
		case "price", "per":
			if column == "per" && text == "" {
				continue // one
			}
			d, err := price.Parse(text)
			if err != nil {
				return nil, fmt.Errorf("column %s: %w (write it like 0.25, without a currency or thousands separators)", column, err)
			}
			if column == "price" {
				c.Tiers[0].Price = &d
			} else {
				c.Tiers[0].Per = &d
			}
		default:
			if text == "" {
				continue // any value
			}
			if column == "" {
				return nil, fmt.Errorf("value %q is in a column that has no header", text)
			}
			c.Where[column] = []string{text}
			name = append(name, text)
		}
	}
	c.ID = strings.Join(name, " ")
	return c, nil
}

// readSheet reads a table as spreadsheets save them: in UTF-8, or with a mark that says otherwise; with commas, semicolons or tabs, whichever the
// first line has most of. Spaces around a value and empty rows are left out. lines says where each row begins.
func readSheet(b []byte) (rows [][]string, lines []int, err error) {
	text, _, err := transform.Bytes(unicode.BOMOverride(unicode.UTF8.NewDecoder()), b)
	if err != nil {
		return nil, nil, err
	}
	if strings.ContainsRune(string(text), '\uFFFD') {
		return nil, nil, errors.New("the file is not UTF-8: save it as CSV UTF-8")
	}
	sheet := strings.ReplaceAll(strings.ReplaceAll(string(text), "\r\n", "\n"), "\r", "\n")
	first, _, _ := strings.Cut(strings.TrimLeft(sheet, "\n"), "\n")
	r := csv.NewReader(strings.NewReader(sheet))
	for _, c := range ";\t" {
		if strings.Count(first, string(c)) > strings.Count(first, string(r.Comma)) {
			r.Comma = c
		}
	}
	r.FieldsPerRecord, r.TrimLeadingSpace = -1, r.Comma != '\t'
	for {
		row, err := r.Read()
		if errors.Is(err, io.EOF) {
			return rows, lines, nil
		}
		if err != nil {
			return nil, nil, err
		}
		line, _ := r.FieldPos(0)
		for i := range row {
			row[i] = strings.TrimSpace(row[i])
		}
		if strings.Join(row, "") == "" {
			continue
		}
		if len(rows) > 0 && len(row) != len(rows[0]) {
			return nil, nil, fmt.Errorf("line %d: found %d columns, but the header has %d", line, len(row), len(rows[0]))
		}
		rows, lines = append(rows, row), append(lines, line)
	}
}
