// Package eventbody adapts the decoders of event bodies for ledger handlers.
package eventbody

import "github.com/creto-systems/creto/nhi"

// Check returns a function that refuses an event if decode fails on its body.
func Check[T any](decode func([]byte) (*T, error)) func(*nhi.Event) error {
	return func(ev *nhi.Event) error {
		_, err := decode(ev.Body)
		return err
	}
}
