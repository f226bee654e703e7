package audit

import (
	"encoding/csv"
	"fmt"
	"io"

	csvtable "github.com/creto-systems/creto/internal/table"
)

// rowsPerFile keeps a file within the 1,048,576 rows of a spreadsheet.
const rowsPerFile = 1_000_000

// byteOrderMark makes Excel read a file as UTF-8.
const byteOrderMark = "\ufeff"

// table writes rows to BASE.csv, BASE-2.csv and so on. The output remembers write errors.
type table struct {
	out     output
	base    string
	header  []string
	perFile uint64

	rows  uint64
	files []string
	file  io.WriteCloser
	csv   *csv.Writer
}

func newTable(out output, base string, header []string) *table {
	return &table{out: out, base: base, header: header, perFile: rowsPerFile}
}

// add writes a row. It modifies cells.
func (t *table) add(cells []string) {
	if t.rows%t.perFile == 0 {
		t.nextFile()
	}
	t.rows++
	for i, cell := range cells {
		cells[i] = csvtable.SpreadsheetText(cell, ` "`) // verification compares these bytes, so they are frozen
	}
	_ = t.csv.Write(cells)
}

func (t *table) nextFile() {
	t.close()
	name := t.base + ".csv"
	if len(t.files) > 0 {
		name = fmt.Sprintf("%s-%d.csv", t.base, len(t.files)+1)
	}
	t.files, t.file = append(t.files, name), t.out.create(name)
	_, _ = io.WriteString(t.file, byteOrderMark)
	t.csv = csv.NewWriter(t.file)
	_ = t.csv.Write(t.header)
}

// finish closes the table. An empty one gets a file with only the header.
func (t *table) finish() {
	if t.files == nil {
		t.nextFile()
	}
	t.close()
}

func (t *table) close() {
	if t.file != nil {
		t.csv.Flush()
		_ = t.file.Close()
		t.file = nil
	}
}
