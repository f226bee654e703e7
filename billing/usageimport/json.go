package usageimport

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/creto-systems/creto/internal/textfile"
	"github.com/creto-systems/creto/meter/ingest"
)

// maxEventSize is the size limit of one JSON event. It is enforced to within one read.
const maxEventSize = 1 << 20

// lineReader maps offsets to line numbers, and limits how far a decoder reads past the last event.
type lineReader struct {
	r          io.Reader
	read, mark int64
	newlines   []int64 // offsets at or after mark
	passed     int     // newlines before mark
}

func (l *lineReader) Read(p []byte) (int, error) {
	if l.read-l.mark > maxEventSize {
		return 0, fmt.Errorf("an event is larger than %d bytes", maxEventSize)
	}
	n, err := l.r.Read(p[:min(len(p), 32<<10)])
	for i, c := range p[:n] {
		if c == '\n' {
			l.newlines = append(l.newlines, l.read+int64(i))
		}
	}
	l.read += int64(n)
	return n, err
}

// lineAt returns the line of an offset. Offsets must not decrease.
func (l *lineReader) lineAt(offset int64) int {
	for l.mark = offset; len(l.newlines) > 0 && l.newlines[0] < offset; l.passed++ {
		l.newlines = l.newlines[1:]
	}
	return l.passed + 1
}

type object = map[string]json.RawMessage

// jsonFile streams the events of a sequence of JSON values. Each value is an event, an array of
// events, or an object with such an array in "events", as Lago sends and lists them.
type jsonFile struct {
	*file
	lines *lineReader
	d     *json.Decoder
}

func (f *file) readJSON(r io.Reader) error {
	j := &jsonFile{file: f, lines: &lineReader{r: r}}
	j.d = json.NewDecoder(j.lines)
	for {
		token, err := j.d.Token()
		switch {
		case err == io.EOF:
			return nil
		case err != nil:
		case token == json.Delim('['):
			err = j.readArray()
		case token == json.Delim('{'):
			err = j.readObject()
		default:
			err = errors.New("expected an event or an array of events")
		}
		if _, located := errors.AsType[*textfile.Error](err); located {
			return err
		}
		endsInValue := err != nil && err.Error() == "unexpected end of JSON input" // a *json.SyntaxError without a cause
		if errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) || endsInValue {
			return f.errorf(j.line(), "the JSON is incomplete")
		}
		if err != nil {
			j.d.More() // skips white space up to the value that failed
			return f.errorf(j.line(), "%v", err)
		}
	}
}

func (j *jsonFile) line() int { return j.lines.lineAt(j.d.InputOffset()) }

// readArray reads events up to the closing bracket.
func (j *jsonFile) readArray() error {
	for j.d.More() {
		var raw json.RawMessage
		if err := j.d.Decode(&raw); err != nil {
			return err
		}
		line := j.lines.lineAt(j.d.InputOffset() - int64(len(raw)))
		var fields object
		if json.Unmarshal(raw, &fields) != nil {
			return j.errorf(line, "%s is not a JSON object", textfile.Quote(string(raw)))
		}
		if err := j.event(line, fields); err != nil {
			return err
		}
	}
	_, err := j.d.Token()
	return err
}

// readObject reads an event or a list of events up to the closing brace.
func (j *jsonFile) readObject() error {
	line, fields, isList := j.line(), make(object), false
	for j.d.More() {
		token, err := j.d.Token()
		if err != nil {
			return err
		}
		key, _ := token.(string) // the decoder returns nothing else here
		if key != "events" {
			var raw json.RawMessage
			if err := j.d.Decode(&raw); err != nil {
				return err
			}
			fields[key] = raw
			continue
		}
		if token, err = j.d.Token(); err != nil {
			return err
		}
		if isList = true; token != json.Delim('[') {
			return errors.New(`"events" must be an array`)
		}
		if err := j.readArray(); err != nil {
			return err
		}
	}
	if _, err := j.d.Token(); err != nil {
		return err
	}
	if isList && fields["specversion"] == nil && fields["transaction_id"] == nil {
		return nil
	}
	return j.event(line, fields)
}

func (j *jsonFile) event(line int, fields object) error {
	e, err := parseEvent(fields)
	if err == nil {
		err = j.emit(line, e)
	}
	if err != nil {
		return j.errorf(line, "%v", err)
	}
	return nil
}

// parseEvent reads a Lago event or a CloudEvent, which may be wrapped as {"event": …}.
func parseEvent(fields object) (*ingest.Event, error) {
	var wrapped object
	if fields["specversion"] == nil && fields["transaction_id"] == nil && json.Unmarshal(fields["event"], &wrapped) == nil {
		fields = wrapped
	}
	parse := ingest.ParseCloudEvent
	switch {
	case fields["specversion"] != nil:
	case fields["transaction_id"] != nil:
		parse = ingest.ParseLagoEvent
		var t time.Time // Lago receives Unix seconds, but lists events with RFC 3339 times
		if json.Unmarshal(fields["timestamp"], &t) == nil && !t.IsZero() {
			fields["timestamp"] = fmt.Appendf(nil, `"%d.%09d"`, t.Unix(), t.Nanosecond())
		}
	default:
		return nil, errors.New(`expected a CloudEvent, which has "specversion", or a Lago event, which has "transaction_id"`)
	}
	raw, err := json.Marshal(fields)
	if err != nil {
		return nil, err
	}
	return parse(raw)
}
