package platform

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/creto-systems/creto/gateway/eventstream"
	"github.com/creto-systems/creto/gateway/wire"
)

// chunk is the payload of a frame of InvokeModelWithResponseStream: the data of one Messages event.
type chunk struct {
	Bytes []byte `json:"bytes"`
}

// eventReader reads Bedrock's frames as server-sent events.
type eventReader struct {
	frames *eventstream.Reader
	event  bytes.Buffer
}

func (r *eventReader) Read(p []byte) (int, error) {
	for r.event.Len() == 0 {
		m, err := r.frames.Next()
		if errors.Is(err, eventstream.ErrTooLarge) {
			err = wire.ErrEventTooLarge
		}
		if err == nil {
			err = r.convert(m)
		}
		if err != nil {
			return 0, err
		}
	}
	return r.event.Read(p)
}

func (r *eventReader) convert(m eventstream.Message) error {
	var c chunk
	switch {
	case m.Type != eventstream.Event:
		c.Bytes = exceptionData(m)
	case m.Name != "chunk":
		return nil
	case json.Unmarshal(m.Payload, &c) != nil:
		return fmt.Errorf("%w: invalid chunk", eventstream.ErrMalformed)
	}
	var data struct {
		Type string `json:"type"`
	}
	if json.Unmarshal(c.Bytes, &data) != nil {
		return fmt.Errorf("%w: a chunk is not a JSON object", eventstream.ErrMalformed)
	}
	if data.Type == "" { // a guardrail's action can arrive alone
		if o, _ := parseObject(c.Bytes); o.get(wire.GuardrailAction) != nil {
			data.Type = "ping"
			c.Bytes = object{{"type", marshal(data.Type)}, {wire.GuardrailAction, o.get(wire.GuardrailAction)}}.encode()
		}
	}
	if !headerWord.MatchString(data.Type) {
		return nil // not an event of the Messages API
	}
	// In valid JSON, a line break is only white space.
	fmt.Fprintf(&r.event, "event: %s\ndata: %s\n\n", data.Type, bytes.Join(bytes.FieldsFunc(c.Bytes, isLineBreak), nil))
	return nil
}

func isLineBreak(c rune) bool { return c == '\n' || c == '\r' }

// exceptionData returns the data of the error event for an exception.
func exceptionData(m eventstream.Message) []byte {
	errorType, message := "api_error", string(m.Payload)
	for _, k := range errorKinds {
		if strings.EqualFold(k.bedrockStreamEvent, m.Name) {
			errorType = k.messages
			break
		}
	}
	if m.Type == eventstream.Exception {
		o, _ := parseObject(m.Payload)
		message = cmp.Or(errorMessage(o), o.text("originalMessage"))
	}
	return messagesError(errorType, cmp.Or(message, m.Name))
}

// frameWriter writes whole server-sent events as Bedrock's frames.
type frameWriter struct{ w io.Writer }

func (f frameWriter) Write(event []byte) (int, error) {
	var data []byte
	isError := false
	for line := range bytes.FieldsFuncSeq(bytes.TrimPrefix(event, []byte("\uFEFF")), isLineBreak) {
		switch field, value, _ := bytes.Cut(line, []byte(":")); string(field) {
		case "data":
			data = append(data, bytes.TrimSpace(value)...)
		case "event":
			isError = string(bytes.TrimSpace(value)) == "error"
		}
	}
	if len(data) == 0 {
		return len(event), nil
	}
	m := eventstream.Message{Type: eventstream.Event, Name: "chunk", Payload: marshal(chunk{data})}
	if isError {
		m = exception(data)
	}
	return len(event), eventstream.Write(f.w, m)
}

// exception converts the data of an error event.
func exception(data []byte) eventstream.Message {
	o, _ := parseObject(data)
	m := eventstream.Message{Type: eventstream.Exception, Name: "internalServerException", Payload: bedrockError(errorMessage(o))}
	for _, k := range errorKinds {
		if k.messages == o.child("error").text("type") {
			m.Name = k.bedrockStreamEvent
			break
		}
	}
	return m
}
