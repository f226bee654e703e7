package genai

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
)

// ParseResponse finds the usage object and the model in a provider's whole answer, as it came. It does not say whose it is. An object
// without usage is read as the attributes of a span.
func ParseResponse(answer []byte) (*Call, error) {
	var r struct {
		Model         string          `json:"model"`
		ModelVersion  string          `json:"modelVersion"` // Gemini
		Usage         json.RawMessage `json:"usage"`
		UsageMetadata json.RawMessage `json:"usageMetadata"` // Gemini
	}
	if err := json.Unmarshal(answer, &r); err != nil {
		return nil, fmt.Errorf("parse answer: %w", err)
	}
	usage := r.Usage
	if len(usage) == 0 {
		usage = r.UsageMetadata
	}
	if len(usage) == 0 {
		var attributes map[string]any
		d := json.NewDecoder(bytes.NewReader(answer))
		d.UseNumber()
		if err := d.Decode(&attributes); err != nil {
			return nil, fmt.Errorf("parse answer: %w", err)
		}
		return FromAttributes(attributes)
	}
	t, err := Parse(usage)
	if err != nil {
		return nil, err
	}
	return &Call{Model: cmp.Or(r.Model, r.ModelVersion), Tokens: t}, nil
}
