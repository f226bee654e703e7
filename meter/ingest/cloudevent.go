package ingest

import (
	"errors"
	"fmt"
	"time"
)

// ParseCloudEvent reads one CloudEvent in the JSON format. Extension attributes affect only the
// event's Intent.
func ParseCloudEvent(raw []byte) (*Event, error) {
	var sent struct {
		SpecVersion string         `json:"specversion"`
		ID          string         `json:"id"`
		Source      string         `json:"source"`
		Type        string         `json:"type"`
		Subject     string         `json:"subject"`
		Time        *string        `json:"time"`
		Data        map[string]any `json:"data"`
		Binary      *string        `json:"data_base64"`
	}
	if err := Decode(raw, &sent); err != nil {
		return nil, err
	}
	switch {
	case sent.SpecVersion != "1.0":
		return nil, fmt.Errorf("specversion %.64q is not 1.0", sent.SpecVersion)
	case sent.ID == "" || sent.Source == "" || sent.Type == "":
		return nil, errors.New("id, source and type are required")
	case sent.Binary != nil:
		return nil, errors.New("binary data is not supported; send data as a JSON object")
	}
	e := &Event{Format: CloudEvents, ID: sent.ID, Source: sent.Source, Type: sent.Type, Subject: sent.Subject, Properties: sent.Data}
	if sent.Time != nil {
		t, err := time.Parse(time.RFC3339Nano, *sent.Time)
		if err != nil {
			return nil, fmt.Errorf("time %.64q is not an RFC 3339 timestamp, such as 2027-01-31T12:00:00Z", *sent.Time)
		}
		if e.Time, err = Nanoseconds(t); err != nil {
			return nil, err
		}
	}
	var err error
	e.Intent, err = intentOf(raw)
	return e, err
}
