package ingest

import (
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi"
)

// Format is the wire format of an event. Its values are part of stored idempotency keys.
type Format string

// The supported formats.
const (
	CloudEvents Format = "cloudevents"
	Lago        Format = "lago"
)

// Event is a parsed event in either format.
type Event struct {
	Format  Format `json:"format"`
	ID      string `json:"id"`               // Lago: transaction_id
	Source  string `json:"source,omitempty"` // CloudEvents only
	Type    string `json:"type"`             // Lago: code
	Subject string `json:"subject"`          // Lago: external_subscription_id
	// Time is the sender's timestamp in Unix nanoseconds, or 0 if the event has none.
	Time int64 `json:"time_ns,string,omitempty"`
	// Properties holds strings, json.Numbers, bools, nil, and slices and maps of these. It includes
	// a Lago event's precise_total_amount_cents.
	Properties map[string]any `json:"properties,omitempty"`
	// Amount is a Lago event's precise_total_amount_cents as it was sent, or nil.
	Amount any `json:"amount,omitempty"`
	// Intent is a digest of the whole event that ignores key order and white space. It tells a
	// retry from a different event with the same ID.
	Intent nhi.Digest `json:"-"`
}

// SubjectSort returns the sort of external ID that Subject is.
func (e *Event) SubjectSort() kind.Sort {
	if e.Format == Lago {
		return kind.ExternalSubscription
	}
	return kind.ExternalCustomer
}

// Key returns the event's idempotency key: 64 hexadecimal digits.
func (e *Event) Key() string {
	scope := e.Source
	if e.Format == Lago {
		scope = e.Subject
	}
	h := sha256.New()
	for _, part := range []string{string(e.Format), scope, e.ID} {
		h.Write(binary.BigEndian.AppendUint64(nil, uint64(len(part))))
		h.Write([]byte(part))
	}
	return hex.EncodeToString(h.Sum(nil))
}

// Decode reads exactly one JSON value into v. Numbers keep their text as json.Numbers.
func Decode(raw []byte, v any) error {
	d := json.NewDecoder(bytes.NewReader(raw))
	d.UseNumber()
	if err := d.Decode(v); err != nil {
		if wrong, ok := errors.AsType[*json.UnmarshalTypeError](err); ok {
			return &typeError{field: wrong.Field, got: wrong.Value}
		}
		return err
	}
	if _, err := d.Token(); !errors.Is(err, io.EOF) {
		return errors.New("unexpected data after the JSON value")
	}
	return nil
}

// typeError reports a JSON value of the wrong type without naming Go types.
type typeError struct{ field, got string }

func (e *typeError) Error() string {
	if e.field == "" {
		return "expected a JSON object, got a JSON " + e.got
	}
	return fmt.Sprintf("field %q must not be a JSON %s", e.field, e.got)
}

func intentOf(raw []byte) (nhi.Digest, error) {
	var v any
	if err := Decode(raw, &v); err != nil {
		return nhi.Digest{}, err
	}
	b, err := json.Marshal(v) // sorts keys and keeps numbers as written
	return sha256.Sum256(b), err
}

// Nanoseconds returns t as Unix nanoseconds, or an error if the ledger cannot represent it.
func Nanoseconds(t time.Time) (int64, error) {
	if y := t.UTC().Year(); y < 1970 || y > 2261 {
		return 0, errors.New("time is out of range")
	}
	return t.UnixNano(), nil
}
