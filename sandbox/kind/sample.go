package kind

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/nhi"
)

// Meters of a session, besides MeterCPU and MeterWall.
const (
	MeterMemoryTime = "memory_gib_seconds" // in thousandths
	MeterEgress     = "egress_bytes"       // TCP payload that the sandbox sent
)

// Limits of one sample.
const (
	MaxFlows        = 64
	MaxFlowPolicies = 4
	MaxCommands     = 64
	MaxMessage      = 512
)

// A session reserves the usage of DepositTime at its limits, and DepositEgress bytes, for as long
// as it runs. The deposit pays for the sample that exhausts a quota.
const (
	DepositTime   = int64(30 * time.Second)
	DepositEgress = 1 << 20
)

// Policy actions that a node evaluates for a session.
const (
	ActionResolve = "egress.resolve"
	ActionConnect = "egress.connect"
	ActionRequest = "egress.request"
	ActionSecret  = "secret.use"
)

// Outcomes of a Flow.
const (
	FlowAllowed       = "allowed"
	FlowDenied        = "denied"
	FlowNeedsApproval = "needs_approval"
	FlowCut           = "cut" // an open connection was closed by a policy change or a revocation
)

// Counters is what a session used in some period.
type Counters struct {
	CPU        uint64 `cbor:"1,keyasint,omitempty"` // ns, including the sandbox's kernel
	Wall       uint64 `cbor:"2,keyasint,omitempty"` // ns
	MemoryTime uint64 `cbor:"3,keyasint,omitempty"` // thousandths of a GiB-second
	Egress     uint64 `cbor:"4,keyasint,omitempty"` // bytes
}

// Add returns the sum.
func (c Counters) Add(d Counters) Counters {
	return Counters{c.CPU + d.CPU, c.Wall + d.Wall, c.MemoryTime + d.MemoryTime, c.Egress + d.Egress}
}

// Quantities returns the counters that are not zero, ascending by meter.
func (c Counters) Quantities() []verify.Quantity {
	all := []verify.Quantity{{Meter: MeterEgress, N: c.Egress}, {Meter: MeterMemoryTime, N: c.MemoryTime}, {Meter: MeterCPU, N: c.CPU}, {Meter: MeterWall, N: c.Wall}}
	return slices.DeleteFunc(all, func(q verify.Quantity) bool { return q.N == 0 })
}

// Most returns the CPU and memory time that a session at its limits uses in wall nanoseconds.
func (r Resources) Most(wall int64) Counters {
	ms := uint64(wall+999_999) / 1e6
	return Counters{CPU: ms * r.CPU * 1000, Wall: uint64(wall), MemoryTime: (ms*(r.Memory>>20) + 1023) / 1024}
}

// Deposit returns what a session with these limits and this timeout reserves.
func (r Resources) Deposit(timeout int64, network Network) Counters {
	c := r.Most(min(timeout, DepositTime))
	if network != NetworkNone {
		c.Egress = DepositEgress
	}
	return c
}

// Flow counts equal egress decisions and the bytes of their connections. It holds no URL path,
// because the log is permanent and a path can contain secrets.
type Flow struct {
	Action   string   `cbor:"1,keyasint"`
	Host     string   `cbor:"2,keyasint,omitempty"`
	Port     uint16   `cbor:"3,keyasint,omitempty"`
	Method   string   `cbor:"4,keyasint,omitempty"`
	Secret   string   `cbor:"5,keyasint,omitempty"` // its name
	Outcome  string   `cbor:"6,keyasint"`
	Policies []string `cbor:"7,keyasint,omitempty"` // that decided, or the built-in rule that refused
	Epoch    uint64   `cbor:"8,keyasint,omitempty"` // of the policies
	Count    uint64   `cbor:"9,keyasint,omitempty"` // 0 for more bytes of an earlier decision
	Sent     uint64   `cbor:"10,keyasint,omitempty"`
	Received uint64   `cbor:"11,keyasint,omitempty"`
}

// maxCount keeps the sums over a session's samples far from overflowing.
const maxCount = 1 << 40

// Check validates the flow.
func (f *Flow) Check() error {
	ok := slices.Contains([]string{ActionResolve, ActionConnect, ActionRequest, ActionSecret}, f.Action) &&
		slices.Contains([]string{FlowAllowed, FlowDenied, FlowNeedsApproval, FlowCut}, f.Outcome) &&
		printable(f.Host, 253) && printable(f.Method, 16) && printable(f.Secret, MaxTemplateName) &&
		len(f.Policies) <= MaxFlowPolicies && max(f.Count, f.Sent, f.Received) <= maxCount
	if !ok || slices.ContainsFunc(f.Policies, func(p string) bool { return !printable(p, 64) }) {
		return invalid("flows", "have a field that is unknown, too long or not printable ASCII")
	}
	return nil
}

func printable(s string, most int) bool {
	return len(s) <= most && !strings.ContainsFunc(s, func(r rune) bool { return r < ' ' || r > '~' })
}

// SampleBody is the body of sandbox.sample: what happened in a session since the previous sample.
// The event's account is the session's. An accepted sample renews the session's lease.
type SampleBody struct {
	Claim uint64 `cbor:"1,keyasint"`
	// Sequence counts from 1, and the ledger accepts only the next number. 0 ends a session that the
	// node could not start or measure.
	Sequence uint64       `cbor:"2,keyasint,omitempty"`
	Used     Counters     `cbor:"3,keyasint,omitzero"`
	Commands []nhi.Digest `cbor:"4,keyasint,omitempty"` // CommandDigest of each started command, with its process ID before the arguments
	Flows    []Flow       `cbor:"5,keyasint,omitempty"`
	Omitted  uint64       `cbor:"6,keyasint,omitempty"` // denials that did not fit in Flows
	End      End          `cbor:"7,keyasint,omitempty"` // set in the final sample
	Message  string       `cbor:"8,keyasint,omitempty"` // explains End, in printable ASCII

	Transfers Transfers `cbor:"9,keyasint,omitzero"` // feature level 6
}

// Transfers counts the bytes that passed between a sandbox and its client. They are not charged.
type Transfers struct {
	Uploaded   uint64 `cbor:"1,keyasint,omitempty"` // files and standard input
	Downloaded uint64 `cbor:"2,keyasint,omitempty"` // files
	Output     uint64 `cbor:"3,keyasint,omitempty"` // of commands
}

// Denials returns the number of egress denials in the sample.
func (b *SampleBody) Denials() uint64 {
	n := b.Omitted
	for _, f := range b.Flows {
		if f.Outcome == FlowDenied {
			n += f.Count
		}
	}
	return n
}

// Check validates the body.
func (b *SampleBody) Check() error {
	switch u := b.Used; {
	case b.End != "" && !b.End.Valid():
		return invalid("end", "is unknown")
	case b.Sequence == 0 && (b.End == "" || u != Counters{}):
		return invalid("sequence", "can be 0 only in a final sample without usage")
	case max(u.CPU, u.Wall, u.MemoryTime) > 1<<60 || max(u.Egress, b.Omitted) > maxCount,
		max(b.Transfers.Uploaded, b.Transfers.Downloaded, b.Transfers.Output) > maxCount:
		return invalid("usage", "is out of range")
	case len(b.Commands) > MaxCommands || len(b.Flows) > MaxFlows:
		return invalid("sample", fmt.Sprintf("has more than %d commands or %d flows", MaxCommands, MaxFlows))
	case !printable(b.Message, MaxMessage):
		return invalid("message", fmt.Sprintf("must be at most %d printable ASCII characters", MaxMessage))
	}
	for i := range b.Flows {
		if err := b.Flows[i].Check(); err != nil {
			return err
		}
	}
	return nil
}

// Encode returns the canonical body.
func (b *SampleBody) Encode() ([]byte, error) { return encode("sample", b) }

// DecodeSampleBody parses and validates the body of sandbox.sample.
func DecodeSampleBody(body []byte) (*SampleBody, error) { return decode[SampleBody]("sample", body) }
