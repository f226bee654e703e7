package provider

import (
	"bytes"
	"fmt"
	"strconv"
	"strings"
	"time"
)

// A Script describes a response. Its text form is a list of NAME=VALUE separated by spaces, with
// the names in the comments below. A request's script overrides the same names in the server's.
type Script struct {
	Tag  string // tag: copied to the bill
	Tool string // tool: call the tool with this name, with the response's text as its argument "text"

	// These have no text form. Each makes a response of one piece.
	Text      string // the response's text
	Arguments string // the tool's arguments, as JSON
	Code      string // the input of a custom tool call (Responses only)
	Namespace string // of the function that Tool names (Responses only)

	Input      int64 // input: all input tokens, including those of the cache
	CacheRead  int64 // cache_read: input tokens read from the cache
	CacheWrite int64 // cache_write: input tokens written to the cache
	Output     int64 // output: output tokens per choice, unless the request's limit is lower
	Reasoning  int64 // reasoning: output tokens that are reasoning (OpenAI only)
	// thinking: output tokens of a reasoning block before the answer (Messages and Responses). They
	// are part of output, and count as input when a request to a coding model returns the block.
	Thinking int64

	Chunks int64         // chunks: pieces of text in the response; default: one per output token
	Delay  time.Duration // delay: wait before each piece of a stream, or once before a plain response
	// pause: wait for [Server.Release] with this name. A stream waits after its first piece of
	// text, and a plain response before its headers.
	Pause string

	Status   int64  // status: answer with this HTTP error
	Billed   bool   // billed: bill the request despite the error
	Location string // location: the Location header of the error, for redirects
	// fail: "drop" closes the connection where a pause would be. "error" ends a stream there with
	// an error event.
	Fail string
	// usage: "missing" reports none. "inconsistent" reports impossible counts. "cumulative" also
	// reports the running total with each piece of a Chat or Messages stream. "final" reports the
	// input of a Messages stream only in its last message_delta.
	Usage string
	// ignore: "max_completion_tokens" ignores that field, as Ollama does. "limit" ignores every
	// output limit.
	Ignore string
}

// ParseScript returns base with the settings in text.
func ParseScript(base Script, text string) (Script, error) {
	s := base
	numbers := map[string]*int64{
		"input": &s.Input, "cache_read": &s.CacheRead, "cache_write": &s.CacheWrite, "output": &s.Output,
		"reasoning": &s.Reasoning, "thinking": &s.Thinking, "chunks": &s.Chunks, "status": &s.Status,
	}
	for field := range strings.FieldsSeq(text) {
		name, value, _ := strings.Cut(field, "=")
		var err error
		switch {
		case numbers[name] != nil:
			var n uint64
			n, err = strconv.ParseUint(value, 10, 24)
			*numbers[name] = int64(n)
		case name == "tag":
			s.Tag = value
		case name == "tool":
			s.Tool = value
		case name == "pause":
			s.Pause = value
		case name == "location":
			s.Location = value
		case name == "delay":
			s.Delay, err = time.ParseDuration(value)
		case name == "billed":
			s.Billed, err = strconv.ParseBool(value)
		case field == "fail=drop", field == "fail=error":
			s.Fail = value
		case field == "usage=missing", field == "usage=inconsistent", field == "usage=cumulative", field == "usage=final":
			s.Usage = value
		case field == "ignore=max_completion_tokens", field == "ignore=limit":
			s.Ignore = value
		default:
			return base, fmt.Errorf("unknown script setting %q", field)
		}
		if err != nil {
			return base, fmt.Errorf("invalid value in script setting %q", field)
		}
	}
	if s.Status != 0 && (s.Status < 300 || s.Status > 599) {
		return base, fmt.Errorf("script status %d is not between 300 and 599", s.Status)
	}
	return s, nil
}

// requestScript applies the last "[[fake ...]]" in a request body to base.
func requestScript(base Script, body []byte) (Script, error) {
	const start = "[[fake "
	i := bytes.LastIndex(body, []byte(start))
	if i < 0 {
		return base, nil
	}
	text, _, _ := bytes.Cut(body[i+len(start):], []byte("]]"))
	return ParseScript(base, string(text))
}
