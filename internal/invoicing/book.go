package invoicing

import (
	"fmt"
	"time"

	"github.com/creto-systems/creto/internal/yamlfile"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/meter/price"
)

// ParseBook parses and validates a price book written in YAML or JSON.
func ParseBook(text []byte) (*price.Book, error) {
	text, err := yamlfile.ToJSON(text)
	if err != nil {
		return nil, &price.BookError{Problem: err.Error()}
	}
	return price.ParseBook(text)
}

// BookBody returns the event body that the proposer and the approver of a price book sign.
func BookBody(b *price.Book) (*kind.BookBody, error) {
	body := &kind.BookBody{SHA256: b.Hash(), ID: b.ID, Currency: b.Currency, Effective: b.Effective.UnixNano()}
	if !time.Unix(0, body.Effective).Equal(b.Effective) {
		return nil, fmt.Errorf("effective time %s is out of range", b.Effective.Format(time.RFC3339))
	}
	if err := body.Check(); err != nil {
		return nil, err
	}
	return body, nil
}
