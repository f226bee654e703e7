package messagesidecar

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"encoding/json/jsontext"
	"errors"
	"io"
	"net/http"
	"strconv"
	"strings"

	"github.com/creto-systems/creto/messaging/kind"
)

// maxBody fits the largest text even if each byte is written as a six-byte escape.
const maxBody = 8 * kind.MaxContent

func readBody(w http.ResponseWriter, r *http.Request, v any) error {
	body, err := io.ReadAll(http.MaxBytesReader(w, r.Body, maxBody))
	if _, tooLarge := errors.AsType[*http.MaxBytesError](err); tooLarge {
		return newProblem("too_large", "the body exceeds %d bytes; content can have at most %d", maxBody, kind.MaxContent)
	}
	if err != nil {
		return invalid("read the body: %v", err)
	}
	return decodeBody(body, v)
}

// decodeBody parses one JSON object. An empty body is an empty object.
func decodeBody(body []byte, v any) error {
	if len(body) == 0 {
		return nil
	}
	// encoding/json would replace both with U+FFFD.
	if json.Valid(body) && !jsontext.Value(body).IsValid(jsontext.AllowDuplicateNames(true)) {
		return invalid("the body has invalid UTF-8 or an unpaired surrogate; send binary data as base64 in \"content\"")
	}
	d := json.NewDecoder(bytes.NewReader(body))
	d.DisallowUnknownFields()
	err := d.Decode(v)
	if e, ok := errors.AsType[*json.UnmarshalTypeError](err); ok {
		if e.Field == "" {
			return invalid("the body must be a JSON object")
		}
		return invalid("field %q has the wrong type or is out of range", e.Field[strings.LastIndex(e.Field, ".")+1:])
	}
	if err != nil {
		return invalid("invalid body: %s", strings.TrimPrefix(err.Error(), "json: "))
	}
	if _, err := d.Token(); !errors.Is(err, io.EOF) {
		return invalid("the body has more than one JSON value")
	}
	return nil
}

// messageID is written as a decimal string, because JavaScript rounds large numbers. Requests can
// also use a number.
type messageID uint64

func (id messageID) MarshalText() ([]byte, error) {
	return strconv.AppendUint(nil, uint64(id), 10), nil
}

func (id *messageID) UnmarshalJSON(text []byte) error {
	n, err := strconv.ParseUint(strings.Trim(string(text), `"`), 10, 64)
	if err != nil {
		return errors.New(`a message ID must be a decimal integer, such as "42"`)
	}
	*id = messageID(n)
	return nil
}

// payload is a request's content, in one of two encodings.
type payload struct {
	Text    *string `json:"text"`
	Content *string `json:"content"` // base64
}

func (p payload) bytes() ([]byte, error) {
	if (p.Text == nil) == (p.Content == nil) {
		return nil, invalid(`the body must have either "text" or "content" (base64)`)
	}
	if p.Text != nil {
		return []byte(*p.Text), nil
	}
	content, err := base64.StdEncoding.Strict().DecodeString(*p.Content)
	if err != nil {
		return nil, invalid(`field "content" must be standard base64 with padding; use "text" for text`)
	}
	return content, nil
}
