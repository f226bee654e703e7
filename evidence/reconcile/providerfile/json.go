package providerfile

import (
	"bytes"
	"encoding/json/jsontext"
	"encoding/json/v2"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/creto-systems/creto/internal/lazy/regexp"
	"github.com/creto-systems/creto/internal/table"
	"github.com/creto-systems/creto/internal/textfile"
)

var (
	jsonStart = regexp.MustCompile(`^(\{|\[\s*[\[\]{])`)
	// Logged prompts are whatever a caller sent.
	lenient = json.JoinOptions(jsontext.AllowDuplicateNames(true), jsontext.AllowInvalidUTF8(true))

	// listMembers hold the entries of an API's page.
	listMembers = []string{"data", "events", "logEvents"}
	// nestedMembers are objects whose own members are read.
	nestedMembers = []string{"input", "output", "identity", "requestMetadata", "amount", "cache_creation"}
)

// An object holds the members of a JSON object that are not null, with nested ones under names
// such as amount.value. A string is unquoted; any other value is JSON text.
type object struct {
	file    string
	line    int
	members map[string]string
}

func (o object) Text(name string) string { return strings.TrimSpace(o.members[name]) }

func (o object) has(name string) bool { return o.members[name] != "" }

func (o object) Errorf(name, format string, args ...any) error {
	return fmt.Errorf("%w: %w", &textfile.Error{File: o.file, Line: o.line, Problem: "field " + name}, fmt.Errorf(format, args...))
}

func (o object) Number(name string) (string, error) {
	number := table.Decimal(o.Text(name))
	if number == "" {
		return "", o.Errorf(name, "%s is not a number; write it like 1250.75", textfile.Quote(o.Text(name)))
	}
	return number, nil
}

func (o object) Time(name string) (time.Time, error) {
	at, err := table.ParseTime(o.Text(name), "")
	if err != nil {
		return at, o.Errorf(name, "%w", err)
	}
	return at, nil
}

// read adds the members of the object that d is in. If paged, it stops before a list of entries
// and reports that.
func (o object) read(d *jsontext.Decoder, prefix string, paged bool) (atList bool, err error) {
	for {
		token, err := d.ReadToken()
		if err != nil || token.Kind() == '}' {
			return false, err
		}
		name := prefix + token.String()
		switch kind := d.PeekKind(); {
		case kind == '[' && paged && slices.Contains(listMembers, name):
			return true, nil
		case kind == '{' && slices.Contains(nestedMembers, name):
			if _, err = d.ReadToken(); err == nil {
				_, err = o.read(d, name+".", false)
			}
		case kind == 'n' || name == "input.inputBodyJson":
			err = d.SkipValue()
		case o.has(name):
			err = &textfile.Error{File: o.file, Line: o.line, Problem: "field " + textfile.Quote(name) + " occurs twice; remove one"}
		case kind == '"':
			if token, err = d.ReadToken(); err == nil {
				o.members[name] = token.String()
			}
		default:
			var value jsontext.Value
			value, err = d.ReadValue()
			o.members[name] = string(value)
		}
		if err != nil {
			return false, err
		}
	}
}

// parseObject reads the JSON object in text, which is part of the entry in a line.
func parseObject(file string, line int, text string) (object, bool) {
	o, d := object{file, line, map[string]string{}}, jsontext.NewDecoder(bytes.NewBufferString(text), lenient)
	if token, err := d.ReadToken(); err != nil || token.Kind() != '{' {
		return o, false
	}
	_, err := o.read(d, "", false)
	return o, err == nil && strings.TrimSpace(text[d.InputOffset():]) == ""
}

// jsonSource counts lines and limits the size of an entry.
type jsonSource struct {
	r           io.Reader
	lines, left int
}

var errEntryTooLarge = fmt.Errorf("the entry is larger than %d MiB", maxEntrySize>>20)

func (s *jsonSource) Read(p []byte) (int, error) {
	if s.left < 0 {
		return 0, errEntryTooLarge
	}
	n, err := s.r.Read(p)
	s.left -= n
	s.lines += bytes.Count(p[:n], []byte{'\n'})
	return n, err
}

// jsonReader finds the entries in a sequence of objects, arrays and pages.
type jsonReader struct {
	*Reader
	source  jsonSource
	decoder *jsontext.Decoder
	bucket  object           // of an Admin API's report
	results []jsontext.Value // the bucket's unread ones
}

func (r *Reader) openJSON(src io.Reader) {
	j := &jsonReader{Reader: r, source: jsonSource{r: textfile.NewReader(r.name, src)}}
	j.decoder = jsontext.NewDecoder(&j.source, lenient)
	r.read = j.next
}

func (j *jsonReader) line() int {
	return 1 + j.source.lines - bytes.Count(j.decoder.UnreadBuffer(), []byte{'\n'})
}

// nextObject returns the next object that is not a page.
func (j *jsonReader) nextObject() (object, error) {
	for d := j.decoder; ; {
		j.source.left = maxEntrySize
		token, err := d.ReadToken()
		if err != nil {
			return object{}, err
		}
		kind := token.Kind()
		parent, _ := d.StackIndex(d.StackDepth())
		switch {
		case kind == '{' || kind == ']' && parent == '{': // an object, or the rest of a page
			o := object{j.name, j.line(), map[string]string{}}
			atList, err := o.read(d, "", true)
			if err != nil || kind == '{' && !atList {
				return o, err
			}
			if kind == '{' {
				j.pages++
			}
			if o.Text("has_more") == "true" || o.has("nextToken") || o.has("NextToken") {
				j.continued++
			}
		case kind != '[' && kind != ']':
			return object{}, j.errorf(j.line(), "found %s in place of a JSON object; use the file as the provider exported it", textfile.Quote(token.String()))
		}
	}
}

func (j *jsonReader) next() (Record, error) {
	if len(j.results) > 0 {
		return j.nextResult()
	}
	o, err := j.nextObject()
	switch {
	case err != nil:
		return Record{}, j.explain(err)
	case o.has("schemaType") || o.has("modelId"):
		return j.convert(&bedrockLog, o.line, o, o.has)
	case o.has("logging_time"):
		return j.convert(&vertexLog, o.line, o, o.has)
	case o.has("@message") || o.has("message") && o.has("timestamp"):
		o.members["message"] += o.members["@message"]
		return j.convert(&cloudWatchEvent, o.line, o, o.has)
	case o.has("start_time") || o.has("starting_at"):
		if j.bucket = o; json.Unmarshal([]byte(o.Text("results")), &j.results) != nil {
			return Record{}, o.Errorf("results", "the field is missing or is not a list of results; save the API's response unchanged")
		}
		if j.records == 0 {
			j.format = bucketLayout(o).Format
		}
		return Record{}, errNoEntry // the results follow
	case o.has("error"):
		return Record{}, j.errorf(o.line, "the file holds the API's error %s; download it again", textfile.Quote(o.Text("error")))
	}
	return Record{}, j.errorf(o.line, "unknown JSON entry with the fields %s; convert it to plain CSV; %s",
		textfile.Quote(strings.Join(slices.Sorted(maps.Keys(o.members)), ", ")), supported)
}

func (j *jsonReader) nextResult() (Record, error) {
	text := string(j.results[0])
	j.results = j.results[1:]
	o, ok := parseObject(j.name, j.bucket.line, text)
	if !ok {
		return Record{}, j.bucket.Errorf("results", "%s is not a JSON object", textfile.Quote(text))
	}
	maps.Copy(o.members, j.bucket.members)
	return j.convert(bucketLayout(o), o.line, o, o.has)
}

func bucketLayout(o object) *layout {
	switch {
	case o.has("starting_at") && o.has("amount"):
		return &anthropicCost
	case o.has("starting_at"):
		return &anthropicUsage
	case o.has("amount.value") || o.Text("object") == "organization.costs.result":
		return &openAICost
	}
	return &openAIUsage
}

// explain turns the decoder's error into one about the file.
func (j *jsonReader) explain(err error) error {
	if problem, ok := errors.AsType[*textfile.Error](err); ok {
		return problem
	}
	syntax, invalid := errors.AsType[*jsontext.SyntacticError](err)
	switch {
	case errors.Is(err, errEntryTooLarge):
		return j.errorf(j.line(), "%v; export it without the request's text", errEntryTooLarge)
	case errors.Is(err, io.ErrUnexpectedEOF):
		return j.errorf(j.line(), "the file ends inside a JSON value, so it is truncated; download it again")
	case invalid:
		unread := j.decoder.UnreadBuffer()
		valid := unread[:min(max(syntax.ByteOffset-j.decoder.InputOffset(), 0), int64(len(unread)))]
		rest, _, _ := bytes.Cut(unread[len(valid):], []byte{'\n'})
		return j.errorf(j.line()+bytes.Count(valid, []byte{'\n'}), "invalid JSON at %s; use the file as the provider exported it", textfile.Quote(string(rest)))
	}
	return err
}
