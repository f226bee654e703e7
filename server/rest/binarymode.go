package rest

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"mime"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/creto-systems/creto/meter/ingest"
)

// isBinaryMode reports whether a request has a CloudEvent's attributes in ce- headers and only its
// data in the body.
func isBinaryMode(header http.Header, body []byte) bool {
	if header.Get("Ce-Specversion") == "" && header.Get("Ce-Id") == "" ||
		strings.HasPrefix(strings.ToLower(header.Get("Content-Type")), "application/cloudevents") {
		return false
	}
	// Some senders add the headers to whole events sent as application/json. Reading such an
	// event as data would miss its amount.
	type envelope struct{ SpecVersion, ID string }
	var one envelope
	var batch []envelope
	if json.Unmarshal(body, &batch) == nil && len(batch) > 0 {
		one = batch[0]
	} else if json.Unmarshal(body, &one) != nil {
		return true
	}
	return one.SpecVersion == "" || one.ID == ""
}

// structuredEvent converts a binary-mode request to the JSON format, so that an event is a
// duplicate of itself in either mode.
func structuredEvent(header http.Header, body []byte) (json.RawMessage, error) {
	event := make(map[string]any)
	for name, values := range header {
		attribute, ok := strings.CutPrefix(strings.ToLower(name), "ce-")
		if !ok {
			continue
		}
		if attribute == "data" || len(values) != 1 {
			return nil, fmt.Errorf("header ce-%.64s is repeated or not a CloudEvents attribute", attribute)
		}
		value := attributeValue(values[0])
		if !utf8.ValidString(value) {
			return nil, fmt.Errorf("header ce-%.64s is not UTF-8", attribute)
		}
		event[attribute] = value
	}
	if len(bytes.TrimSpace(body)) == 0 {
		return json.Marshal(event)
	}
	if contentType := header.Get("Content-Type"); contentType != "" {
		mediaType, _, _ := mime.ParseMediaType(contentType)
		if !strings.HasSuffix(mediaType, "/json") && !strings.HasSuffix(mediaType, "+json") {
			return nil, errors.New("in binary mode, the body must be a JSON object with Content-Type application/json")
		}
	}
	var data json.RawMessage
	if err := ingest.Decode(body, &data); err != nil {
		return nil, fmt.Errorf("the body is not valid JSON: %w", err)
	}
	event["data"] = data
	return json.Marshal(event)
}

// attributeValue removes the quoting and percent-encoding of the CloudEvents HTTP binding. Many
// senders do not encode, so text that does not decode is used as it is.
func attributeValue(value string) string {
	if unquoted, err := strconv.Unquote(value); err == nil && value[0] == '"' {
		value = unquoted
	}
	if decoded, err := url.PathUnescape(value); err == nil {
		return decoded
	}
	return value
}
