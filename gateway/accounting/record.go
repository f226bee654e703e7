package accounting

import (
	"context"

	creto "github.com/creto-systems/creto/sdk/go"
)

// Record commits an event in the gateway's own name. [Client.Run] must be running.
func (c *Client) Record(ctx context.Context, kind string, body []byte) error {
	ev := c.newEvent(Caller{Agent: c.config.ID}, kind, body)
	ev.Gateway = nil // it is not signed for a token
	payload, err := ev.Encode()
	if err != nil {
		return err
	}
	done := make(chan error, 1)
	c.batcher.submit(&submission{payload: payload, done: func(r *creto.Result) { done <- r.Err() }}, 0)
	select {
	case err := <-done:
		return err
	case <-ctx.Done():
		return ctx.Err()
	}
}
