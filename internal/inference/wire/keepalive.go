package wire

import (
	"bytes"

	"github.com/creto-systems/creto/internal/inference/eventstream"
)

// KeepAlive returns the type of the API's streams, and an event that its SDKs skip, even as the first.
func (a API) KeepAlive() (contentType string, event []byte) {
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
	return sse, []byte(": keep-alive\n\n")
}
