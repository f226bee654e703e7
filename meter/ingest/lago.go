package ingest

import (
	"encoding/json"
	"errors"
	"maps"
	"math"
	"strconv"
	"strings"
	"time"

	"github.com/creto-systems/creto/meter/price"
)

// LagoAmount is the field of a Lago event that gives its cost in cents. Meters read it as a property.
const LagoAmount = "precise_total_amount_cents"

// FieldErrors lists the problems of a Lago event by field, in the form of Lago's error_details.
type FieldErrors map[string][]string

// Error returns the problems as JSON.
func (f FieldErrors) Error() string {
	b, _ := json.Marshal(f) // strings always encode
	return string(b)
}

// ParseLagoEvent reads one Lago event, without its {"event": …} wrapper. If raw is valid JSON, the
// error is a FieldErrors.
func ParseLagoEvent(raw []byte) (*Event, error) {
	var sent struct {
		TransactionID any            `json:"transaction_id"`
		Subscription  any            `json:"external_subscription_id"`
		Code          any            `json:"code"`
		Timestamp     any            `json:"timestamp"`
		Amount        any            `json:"precise_total_amount_cents"`
		Properties    map[string]any `json:"properties"`
	}
	if err := Decode(raw, &sent); err != nil {
		if wrong, ok := errors.AsType[*typeError](err); ok {
			if wrong.field == "" {
				wrong.field = "event"
			}
			return nil, FieldErrors{wrong.field: {"must be a JSON object"}}
		}
		return nil, err
	}
	problems := make(FieldErrors)
	required := func(field string, value any) string {
		text, ok := numberText(value) // Lago accepts a number as an ID
		switch {
		case value == nil || ok && text == "":
			problems[field] = []string{"value_is_mandatory"}
		case !ok:
			problems[field] = []string{"invalid_format"}
		}
		return text
	}
	e := &Event{
		Format: Lago, ID: required("transaction_id", sent.TransactionID), Type: required("code", sent.Code),
		Subject: required("external_subscription_id", sent.Subscription), Properties: sent.Properties, Amount: sent.Amount,
	}
	var err error
	if e.Time, err = lagoTimestamp(sent.Timestamp); err != nil {
		problems["timestamp"] = []string{"invalid_format"}
	}
	if sent.Amount != nil {
		text, _ := numberText(sent.Amount)
		if _, err := price.Parse(text); err != nil {
			problems[LagoAmount] = []string{"invalid_format"}
		} else if _, twice := sent.Properties[LagoAmount]; twice {
			problems[LagoAmount] = []string{"must not also be set in properties"}
		}
		e.Properties = map[string]any{LagoAmount: text}
		maps.Copy(e.Properties, sent.Properties)
	}
	if len(problems) > 0 {
		return nil, problems
	}
	e.Intent, err = intentOf(raw)
	return e, err
}

// lagoTimestamp converts Unix seconds, given as a number or a string, to nanoseconds. It returns 0
// for nil and ignores digits after the ninth decimal place.
func lagoTimestamp(v any) (int64, error) {
	if v == nil {
		return 0, nil
	}
	text, _ := numberText(v)
	whole, decimals, _ := strings.Cut(text, ".")
	s, err := strconv.ParseUint(whole, 10, 63)
	if err != nil || s > math.MaxInt64/uint64(time.Second)-1 || strings.Trim(decimals, "0123456789") != "" {
		return 0, strconv.ErrSyntax
	}
	ns, err := strconv.ParseUint((decimals + "000000000")[:9], 10, 32)
	if err != nil {
		return 0, strconv.ErrSyntax
	}
	return int64(s)*int64(time.Second) + int64(ns), nil
}
