package sidecar

import (
	"encoding/json"
	"errors"

	"github.com/creto-systems/creto/meter/enforce"
	"github.com/creto-systems/creto/meter/kind"
)

// Amount is a JSON number, or a string such as "90s" for a meter with a scale.
type Amount string

// UnmarshalJSON keeps the text of a number.
func (a *Amount) UnmarshalJSON(text []byte) error {
	if text[0] == '"' {
		return json.Unmarshal(text, (*string)(a))
	}
	return json.Unmarshal(text, (*json.Number)(a))
}

// stored returns the integer that the ledger stores for the amount in a field.
func (h *handler) stored(field, meter string, a Amount) (uint64, error) {
	if err := kind.CheckMeter(meter); err != nil {
		return 0, bad("%v", err)
	}
	if a == "" {
		return 0, bad("%s is missing", field)
	}
	n, err := h.c.Enforcer.ParseAmount(meter, string(a))
	if err != nil && !errors.Is(err, enforce.ErrAway) {
		return 0, bad("%s: %v", field, err)
	}
	return n, err
}
