package usageimport

import (
	"bufio"
	"bytes"
	"fmt"
	"io"

	"github.com/creto-systems/creto/internal/table"
	"github.com/creto-systems/creto/internal/textfile"
	"github.com/creto-systems/creto/meter/ingest"
)

// file is a source of events.
type file struct {
	name   string
	format table.Format
	mapper *ingest.Mapper
	// emit takes each event. Its errors are about that event.
	emit  func(line int, e *ingest.Event) error
	notes []string
}

func (f *file) errorf(line int, format string, args ...any) error {
	return &textfile.Error{File: f.name, Line: line, Problem: fmt.Sprintf(format, args...)}
}

// read reads JSON if the text starts with a bracket or brace, and a table otherwise.
func (f *file) read(r io.Reader) error {
	text := bufio.NewReader(textfile.NewReader(f.name, r))
	head, err := text.Peek(text.Size())
	if err != nil && err != io.EOF {
		return err
	}
	if head = bytes.TrimSpace(head); len(head) > 0 && (head[0] == '{' || head[0] == '[') {
		return f.readJSON(text)
	}
	return f.readTable(text)
}
