package kind

import (
	"maps"
	"time"
)

// CallProgress is the kind of the event with which a gateway, in its own name, renews the leases of
// its running calls or reports a probe.
const CallProgress = "inference.progress"

const (
	// CallLease is the Timeout of a reservation that its gateway renews until the call ends. Gateways
	// that do not renew always state a longer one.
	CallLease = 25 * time.Second
	// CallAbandoned is how long after its last renewal a call is assumed to have lost its gateway.
	// Until then, the gateway may only be cut off from the ledger.
	CallAbandoned = 2 * time.Minute
	// MaxRunningCalls is the most Calls of a CallProgressBody.
	MaxRunningCalls = 256
)

// Leased reports whether the gateway renews the call's deadline while the call runs.
func (b *CallReserveBody) Leased() bool { return b.Timeout == int64(CallLease) }

// CallProgressBody is the body of `inference.progress`.
type CallProgressBody struct {
	Replica [8]byte       `cbor:"1,keyasint"`
	Calls   []RunningCall `cbor:"2,keyasint,omitempty"`
	Probe   *Probe        `cbor:"3,keyasint,omitempty"`
}

// Probe is a call that a gateway made by itself, to see whether a provider answers. No budget pays
// for it. The log has it so that a reconciliation can explain the provider's charge.
type Probe struct {
	Deployment string            `cbor:"1,keyasint"`
	Provider   string            `cbor:"2,keyasint,omitempty"`
	Model      string            `cbor:"3,keyasint"`
	RequestID  string            `cbor:"4,keyasint,omitempty"`
	Quantities map[string]uint64 `cbor:"5,keyasint,omitempty"` // empty if the response had no usage
	Cost       uint64            `cbor:"6,keyasint,omitempty"`
	Currency   string            `cbor:"7,keyasint"`
}

func (p *Probe) check() error {
	for _, s := range []string{p.Deployment, p.Provider, p.Model, p.RequestID, p.Currency} {
		if !text(s, MaxDimSize) {
			return invalid("probe", "has a name that is not one line of at most 128 bytes")
		}
	}
	return checkCallUsage(p.Quantities, nil, p.Cost)
}

// RunningCall names a call that is still running. Its other fields are those of the call's
// settlement if the gateway dies, and are sent only when they change.
type RunningCall struct {
	Call       uint64            `cbor:"1,keyasint"`
	Reserved   int64             `cbor:"2,keyasint,omitempty"`
	RequestID  string            `cbor:"3,keyasint,omitempty"`
	Reported   map[string]uint64 `cbor:"4,keyasint,omitempty"`
	HoldCost   uint64            `cbor:"5,keyasint,omitempty"`
	HoldBounds map[string]uint64 `cbor:"6,keyasint,omitempty"`
}

// Unresolved returns the settlement of the call if nothing more becomes known about it.
func (c *RunningCall) Unresolved(reason string) *CallSettleBody {
	return &CallSettleBody{
		Call: c.Call, Reserved: c.Reserved, Unresolved: true, Reason: reason,
		RequestID: c.RequestID, Reported: maps.Clone(c.Reported), HoldCost: c.HoldCost, HoldBounds: maps.Clone(c.HoldBounds),
	}
}

// Encode returns the canonical body.
func (b CallProgressBody) Encode() ([]byte, error) { return encode(b, b.Check) }

// DecodeCallProgressBody parses and checks the body of `inference.progress`.
func DecodeCallProgressBody(body []byte) (*CallProgressBody, error) {
	var b CallProgressBody
	return &b, decode(body, &b, b.Check, "call progress")
}

// Check validates the body. Its error does not depend on map order.
func (b *CallProgressBody) Check() error {
	if b.Probe != nil {
		if err := b.Probe.check(); err != nil {
			return err
		}
	}
	if len(b.Calls) == 0 && b.Probe == nil || len(b.Calls) > MaxRunningCalls {
		return invalid("calls", "are not between 1 and 256")
	}
	for i := range b.Calls {
		if i > 0 && b.Calls[i].Call <= b.Calls[i-1].Call {
			return invalid("calls", "are not in ascending order")
		}
		if err := b.Calls[i].Unresolved("").Check(); err != nil {
			return err
		}
	}
	return nil
}
