package outbox

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/canon"
)

// The event kinds. Tenant admins sign the channel kinds, and nodes sign the others.
const (
	KindSet      = "channel.set"
	KindRemove   = "channel.remove"
	KindTest     = "channel.test" // also the topic of its message
	KindTake     = "outbox.take"
	KindSent     = "outbox.sent"
	KindCallback = "outbox.callback"
)

// Limits.
const (
	MaxChannels = 32     // of one tenant
	MaxBacklog  = 50_000 // messages of one channel
	MaxBatch    = 64     // messages of one take
	MaxError    = 256    // bytes
	MaxReceipt  = 128    // bytes

	maxName     = 64
	maxRelay    = 261 // a host name and a port
	maxReceipts = 8   // of one subject on one channel
	maxTestTo   = 32
)

// Body is the body of one of this package's events.
type Body interface {
	Kind() string
	check() error
}

// SetBody adds or replaces a channel.
type SetBody struct {
	Name   string     `cbor:"1,keyasint"`
	Type   string     `cbor:"2,keyasint"`
	Config nhi.Digest `cbor:"3,keyasint"` // addendum with settings and secrets; the API never returns it
	// Relay repeats an e-mail channel's SMTP server for the control record, from level.Upstreams. A node
	// sends nothing on a channel whose addendum has another.
	Relay string `cbor:"4,keyasint,omitempty"`
}

// RemoveBody removes a channel. Its queued messages fail over or are dropped.
type RemoveBody struct {
	Name string `cbor:"1,keyasint"`
}

// TestBody queues a test message, which is attempted once.
type TestBody struct {
	Name string   `cbor:"1,keyasint"`
	To   []nhi.ID `cbor:"2,keyasint,omitempty"`
}

// TakeBody announces that the signing node is about to send messages. Expired ones are dropped.
type TakeBody struct {
	Channel  string `cbor:"1,keyasint"`
	Messages []Ref  `cbor:"2,keyasint"`
}

// SentBody records the results of a take. Messages without a result are taken again.
type SentBody struct {
	Channel string   `cbor:"1,keyasint"`
	Take    uint64   `cbor:"2,keyasint"` // index
	Results []Result `cbor:"3,keyasint"`
	// Connection is set instead of Take and Results.
	Connection Connection `cbor:"4,keyasint,omitzero"`
}

// Result is the outcome of one delivery attempt.
type Result struct {
	Message    Ref      `cbor:"1,keyasint"`
	Subject    uint64   `cbor:"2,keyasint,omitzero"`  // set with Receipt
	Receipt    string   `cbor:"3,keyasint,omitempty"` // the provider's ID of a copy that can be updated
	Skipped    bool     `cbor:"4,keyasint,omitzero"`  // there was nothing to send
	Error      string   `cbor:"5,keyasint,omitempty"`
	Permanent  bool     `cbor:"6,keyasint,omitzero"`  // retrying on this channel is useless
	RetryAfter int64    `cbor:"7,keyasint,omitzero"`  // ns
	Reached    []nhi.ID `cbor:"8,keyasint,omitempty"` // recipients who got the message despite Error

	// The remaining fields need level.Resilience, and are set only with Error.

	// RateLimited means that the channel is paused for RetryAfter. The message has not failed. It
	// keeps its place, unless FailOver moves it to the next channel of its route.
	RateLimited bool `cbor:"9,keyasint,omitzero"`
	FailOver    bool `cbor:"10,keyasint,omitzero"`
	Disable     bool `cbor:"11,keyasint,omitzero"` // the endpoint is gone; set with Permanent
}

func (r Result) needsResilience() bool { return r.RateLimited || r.FailOver || r.Disable }

// CallbackBody records a provider's signed callback, so that no node accepts it again.
type CallbackBody struct {
	Digest nhi.Digest `cbor:"1,keyasint"`
}

// Kind implements Body.
func (*SetBody) Kind() string { return KindSet }

// Kind implements Body.
func (*RemoveBody) Kind() string { return KindRemove }

// Kind implements Body.
func (*TestBody) Kind() string { return KindTest }

// Kind implements Body.
func (*TakeBody) Kind() string { return KindTake }

// Kind implements Body.
func (*SentBody) Kind() string { return KindSent }

// Kind implements Body.
func (*CallbackBody) Kind() string { return KindCallback }

var errBatch = fmt.Errorf("a batch must have 1 to %d messages", MaxBatch)

func (b *SetBody) check() error {
	if CheckName(b.Type) != nil {
		return errors.New("the channel type is invalid")
	}
	if len(b.Relay) > maxRelay {
		return fmt.Errorf("the SMTP server's address has more than %d bytes", maxRelay)
	}
	return CheckName(b.Name)
}

func (b *RemoveBody) check() error { return CheckName(b.Name) }

func (b *TestBody) check() error {
	if len(b.To) > maxTestTo {
		return fmt.Errorf("a test has at most %d recipients", maxTestTo)
	}
	return CheckName(b.Name)
}

func (b *TakeBody) check() error {
	if len(b.Messages) == 0 || len(b.Messages) > MaxBatch {
		return errBatch
	}
	return CheckName(b.Channel)
}

func (b *SentBody) needsResilience() bool {
	return b.Connection != Connection{} || slices.ContainsFunc(b.Results, Result.needsResilience)
}

func (b *SentBody) check() error {
	if b.Connection != (Connection{}) {
		return b.checkConnection()
	}
	if len(b.Results) == 0 || len(b.Results) > MaxBatch {
		return errBatch
	}
	for _, r := range b.Results {
		if len(r.Error) > MaxError || len(r.Receipt) > MaxReceipt || r.RetryAfter < 0 || r.RetryAfter > int64(MaxRetryAfter) {
			return errors.New("a result's error, receipt or retry delay is too long")
		}
		if r.needsResilience() && (r.Error == "" || r.RateLimited == r.Permanent || r.FailOver && !r.RateLimited || r.Disable && !r.Permanent) {
			return errors.New("a result's flags contradict each other")
		}
	}
	return CheckName(b.Channel)
}

func (*CallbackBody) check() error { return nil }

// CheckName checks a channel's name, which is also a segment of its callback URL.
func CheckName(name string) error {
	const allowed = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789_.-"
	if name == "" || len(name) > maxName || name[0] == '.' || strings.Trim(name, allowed) != "" {
		return fmt.Errorf("channel name %q must be 1 to %d letters, digits, '_', '.' or '-', and must not start with '.'", name, maxName)
	}
	return nil
}

func newBodies() []Body {
	return []Body{new(SetBody), new(RemoveBody), new(TestBody), new(TakeBody), new(SentBody), new(CallbackBody)}
}

// Encode checks a body and returns its canonical encoding.
func Encode(b Body) ([]byte, error) {
	if err := b.check(); err != nil {
		return nil, err
	}
	return canon.Marshal(b)
}

func decode(ev *nhi.Event) (Body, error) {
	for _, b := range newBodies() {
		if b.Kind() != ev.Kind {
			continue
		}
		if err := canon.Unmarshal(ev.Body, b); err != nil {
			return nil, fmt.Errorf("decode %s: %w", ev.Kind, err)
		}
		if set, ok := b.(*SetBody); ok && !slices.Contains(ev.Addenda, set.Config) {
			return nil, errors.New("the channel's configuration is not among the event's addenda")
		}
		return b, b.check()
	}
	return nil, fmt.Errorf("unknown kind %q", ev.Kind)
}

// Refusal is the detail of a refused event.
type Refusal struct {
	Message string `cbor:"1,keyasint"`
}
