package guardrail

import (
	"bytes"
	"encoding/json"
	"io"
	"net"
	"slices"

	"github.com/creto-systems/creto/gateway/wire"
)

// A body is the JSON text of a request in pieces, so that the entries are not copied.
type body [][]byte

func (b body) size() (n int64) {
	for _, piece := range b {
		n += int64(len(piece))
	}
	return n
}

func (b body) reader() (io.ReadCloser, error) {
	pieces := net.Buffers(slices.Clone(b)) // reading changes the list
	return io.NopCloser(&pieces), nil
}

// encode includes the fields that have no value, because some services require every one.
func (s *Service) encode(p *Prompt, entries []wire.Entry) body {
	request := map[string]any{
		"input_type": "request", "model": p.Model, "additional_provider_specific_params": struct{}{},
		"request_data":    map[string]string{"user_api_key_user_id": p.Agent, "user_api_key_team_id": p.Account},
		"litellm_call_id": nil, "litellm_trace_id": nil,
	}
	if s.config.Params != nil {
		request["additional_provider_specific_params"] = s.config.Params
	}
	if p.Call != "" {
		request["litellm_call_id"] = p.Call
	}
	if p.Session != "" {
		request["litellm_trace_id"] = p.Session
	}
	head, _ := json.Marshal(request) // Config.Check has encoded the parameters
	b, comma := body{bytes.TrimSuffix(head, []byte("}"))}, []byte(",")
	for _, field := range wire.Fields {
		name, list := `,"`+string(field)+`":`, listOf(entries, field)
		if len(list) == 0 && field != wire.FieldTexts {
			b = append(b, []byte(name+"null"))
			continue
		}
		b = append(b, []byte(name+"["))
		for i, element := range list {
			if i > 0 {
				b = append(b, comma)
			}
			b = append(b, element)
		}
		b = append(b, []byte("]"))
	}
	return append(b, []byte("}"))
}

// listOf returns the elements of one field.
func listOf(entries []wire.Entry, field wire.Field) (list [][]byte) {
	for _, e := range entries {
		if e.Field == field {
			list = append(list, e.JSON)
		}
	}
	return list
}
