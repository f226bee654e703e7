package wire

import (
	"bufio"
	"cmp"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/creto-systems/creto/gateway/eventstream"
	"github.com/creto-systems/creto/meter/genai"
)

func (o *observer) converseResponse(root value) {
	for block := range root.get("output").get("message").get("content").elements() {
		o.converseBlock(block)
		o.endBlock()
	}
	o.finish(root.get("stopReason"))
	o.converseMetadata(root)
}

// converseBlock reads a whole content block, or the start or a delta of a streamed one.
func (o *observer) converseBlock(block value) {
	o.output = true
	for key, v := range block.pairs() {
		switch string(key.unquote()) {
		case "toolUse":
			if v.get("type").text() == "server_tool_use" {
				o.problem = problemUnmetered // billed on top of the usage
			} else {
				o.propose(v.get("toolUseId"))
				o.keepConverseCall(v)
			}
		case "reasoningContent":
			o.extendSignature(v)
			o.extendSignature(v.get("reasoningText"))
			o.extendRedacted(v.get("redactedContent"))
		}
	}
}

// extendRedacted adds a piece of redacted reasoning. Each piece is in base64 of its own, and clients
// send back the base64 of the whole.
func (o *observer) extendRedacted(piece value) {
	if piece.empty() || len(o.signature) >= MaxEventSize {
		return
	}
	lastGroup := max(len(o.signature)-4, 0) // only it can have padding
	raw, err := base64.StdEncoding.AppendDecode(nil, o.signature[lastGroup:])
	if err == nil {
		raw, err = base64.StdEncoding.AppendDecode(raw, piece.unquote())
	}
	if err == nil {
		o.signature = base64.StdEncoding.AppendEncode(o.signature[:lastGroup], raw)
	}
}

// converseMetadata reads the members that a response shares with a stream's metadata event.
func (o *observer) converseMetadata(v value) {
	if usage := v.get("usage"); !usage.empty() {
		o.setUsage(usage)
	}
	o.describe([]byte("service_tier"), v.get("serviceTier").get("type"))
	// A prompt router names its choice by an ARN that ends with the model's ID.
	arn := v.get("trace").get("promptRouter").get("invokedModelId").text()
	o.describe([]byte("model"), value(quote(arn[strings.LastIndexByte(arn, '/')+1:])))
}

// relayConverse is a descriptor's relay for AWS's binary event stream. It forwards frames unchanged.
func (o *observer) relayConverse(dst io.Writer, flush func(), src io.Reader) (clean bool, err error) {
	source := &flushingReader{src: src, flush: flush}
	defer source.flushPending()
	frames := eventstream.NewReader(bufio.NewReaderSize(source, streamBufferSize), MaxEventSize)
	var event []byte
	for {
		m, err := frames.Next()
		switch {
		case errors.Is(err, eventstream.ErrTooLarge):
			return false, ErrEventTooLarge
		case err != nil:
			return err == io.EOF, err
		}
		event = appendConverseEvent(event[:0], m)
		o.observe(dst, event, event)
		_, _ = dst.Write(m.Frame)
		source.pending = true
	}
}

// A flushingReader flushes what was written before it waits for its source.
type flushingReader struct {
	src     io.Reader
	flush   func()
	pending bool
}

func (f *flushingReader) Read(p []byte) (int, error) {
	f.flushPending()
	return f.src.Read(p)
}

func (f *flushingReader) flushPending() {
	if f.pending {
		f.pending = false
		f.flush()
	}
}

// appendConverseEvent converts a frame to an object whose one key is the event's type, or "error".
func appendConverseEvent(event []byte, m eventstream.Message) []byte {
	payload := trim(m.Payload)
	switch m.Type {
	case eventstream.Event:
		return append(append(append(append(append(event, '{'), quote(m.Name)...), ':'), payload...), '}')
	case eventstream.Exception:
		message := payload.get("message").text() + " " + payload.get("originalMessage").text()
		return fmt.Appendf(event, `{"error":{"type":%s,"message":%s,"status":%d}}`, quote(m.Name), quote(message), payload.count("originalStatusCode"))
	}
	return fmt.Appendf(event, `{"error":{"type":%s,"message":%s}}`, quote(m.Name), quote(string(payload)))
}

// converseEvent reads an event from [appendConverseEvent].
func (o *observer) converseEvent(event value) (forward bool) {
	for key, v := range event.pairs() {
		switch string(key.unquote()) {
		case "contentBlockStart":
			o.endBlock()
			o.partial = true
			o.converseBlock(v.get("start"))
		case "contentBlockDelta":
			o.partial = true
			o.converseBlock(v.get("delta"))
		case "contentBlockStop":
			o.endBlock()
		case "messageStop":
			o.endBlock()
			o.finish(v.get("stopReason"))
		case "metadata":
			o.converseMetadata(v)
		case "error":
			o.fail(v)
		}
	}
	o.ended = o.ended || len(o.finishReasons) > 0 && o.usage != nil && !o.partial
	return true
}

func (o *observer) converseUsage() (*genai.Call, string) {
	if o.usage.get("inputTokens").null() || o.usage.get("outputTokens").null() {
		return nil, problemMissing
	}
	// A guardrail that blocks the prompt answers without running the model.
	if allZero(o.usage) && slices.Contains(o.finishReasons, "guardrail_intervened") {
		return &genai.Call{}, ""
	}
	c, problem := o.convertUsage(o.usage, "outputTokens")
	if c != nil {
		c.Speed = cmp.Or(c.Speed, genai.Option(o.request.speed))
		if o.tier == "" {
			c.ServiceTier = genai.Option(o.request.tier)
		}
	}
	return c, problem
}
