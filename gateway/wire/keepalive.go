package wire

import (
	"bytes"
	"strings"

	"github.com/creto-systems/creto/gateway/eventstream"
)

// KeepAlive returns the type of the API's streams, and an event that its SDKs skip, even as the first.
func (a API) KeepAlive(userAgent string) (contentType string, event []byte) {
	const sse = "text/event-stream"
	switch a.Family() {
	case Messages:
		return sse, []byte("event: ping\ndata: {\"type\": \"ping\"}\n\n")
	case GenerateContent: // Google's Python and Go SDKs fail on a comment
		return sse, []byte("\r\n\r\n")
	case Converse: // AWS's SDKs accept events of unknown types
		var frame bytes.Buffer
		m := eventstream.Message{Type: eventstream.Event, Name: "keepAlive", Payload: []byte("{}")}
		_ = eventstream.Write(&frame, m) // a buffer does not fail
		return eventstream.ContentType, frame.Bytes()
	}
	// Older versions of OpenAI's Go SDK take the blank line for an event with invalid JSON. Other clients
	// get it, because one that splits at blank lines would drop the next event with the comment.
	if strings.HasPrefix(userAgent, "OpenAI/Go") {
		return sse, []byte(": keep-alive\n")
	}
	return sse, []byte(": keep-alive\n\n")
}
