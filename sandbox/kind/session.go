package kind

import (
	"fmt"
	"slices"
	"time"

	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/canon"
)

// Event kinds of long-lived sandboxes, which the code calls sessions. They need feature level 3.
const (
	SetTemplate    = "sandbox.template"        // an admin: TemplateBody
	RemoveTemplate = "sandbox.template.remove" // an admin: RemoveTemplateBody
	Offer          = "sandbox.offer"           // a node: OfferBody
	Create         = "sandbox.create"          // an agent: CreateBody; the detail is Claimed
	Extend         = "sandbox.extend"          // the agent: ExtendBody
	Kill           = "sandbox.kill"            // the agent, a member of its chain or an admin: KillBody
	Bind           = "sandbox.bind"            // the node: BindBody
	Sample         = "sandbox.sample"          // the node: SampleBody

	// Gap is the system leaf of a session that ended without its last usage: GapBody.
	Gap = "system.sandbox.gap"
)

// Limits of sessions. Times are nanoseconds.
const (
	MinLease   = int64(2 * time.Second)
	MaxLease   = int64(time.Hour)
	MaxWait    = int64(10 * time.Minute)
	MaxSecrets = 16
	// MaxSaveTime is how long a node may keep an ended run to save its work.
	MaxSaveTime = int64(2 * time.Minute)
)

// Network says what a session can reach.
type Network string

// The network modes.
const (
	NetworkPolicy    Network = "policy"    // what the tenant's egress policies permit
	NetworkInference Network = "inference" // only the inference gateway
	NetworkNone      Network = "none"
)

// End is why a session ended. API errors about an ended session use it as their reason.
type End string

// The reasons.
const (
	EndKilled      End = "killed"
	EndTimeout     End = "timeout"
	EndIdle        End = "idle"
	EndRevoked     End = "revoked" // the agent's authority ended, or a kill switch stops it
	EndQuota       End = "quota_exhausted"
	EndMemory      End = "memory_limit"
	EndCrashed     End = "crashed"
	EndNodeStopped End = "node_stopped"
	EndNodeLost    End = "node_lost"
	EndStartFailed End = "start_failed"
	EndNoCapacity  End = "no_capacity"
)

// Valid reports whether e is one of the reasons.
func (e End) Valid() bool {
	switch e {
	case EndKilled, EndTimeout, EndIdle, EndRevoked, EndQuota, EndMemory, EndCrashed, EndNodeStopped, EndNodeLost, EndStartFailed, EndNoCapacity:
		return true
	}
	return false
}

// CreateBody is the body of sandbox.create. The session is charged to the event's account, and its
// ID is the event's index.
type CreateBody struct {
	Template  string    `cbor:"1,keyasint"`
	Class     Class     `cbor:"2,keyasint,omitempty"` // applies if it is stronger than the template's
	Resources Resources `cbor:"3,keyasint,omitzero"`  // zero fields take the template's value
	Timeout   int64     `cbor:"4,keyasint"`           // ns from the binding until the session ends
	Idle      int64     `cbor:"5,keyasint,omitempty"` // ns without a call until the session ends
	Wait      int64     `cbor:"6,keyasint"`           // ns until the session must be bound
	Network   Network   `cbor:"7,keyasint"`
	Secrets   []string  `cbor:"8,keyasint,omitempty"` // ascending
}

// Check validates the body.
func (b *CreateBody) Check() error {
	switch {
	case b.Class != 0 && !b.Class.Valid():
		return invalid("isolation", "is not an isolation class")
	case b.Idle < 0 || b.Idle > MaxWall:
		return invalid("idle timeout", "must be at most 24h")
	case b.Wait < int64(time.Second) || b.Wait > MaxWait:
		return invalid("wait", "must be from 1s to 10m")
	case !slices.Contains([]Network{NetworkPolicy, NetworkInference, NetworkNone}, b.Network):
		return invalid("network", "must be policy, inference or none")
	case len(b.Secrets) > MaxSecrets:
		return invalid("secrets", fmt.Sprintf("are more than %d", MaxSecrets))
	}
	for i, name := range b.Secrets {
		if checkTemplate(name) != nil || i > 0 && name <= b.Secrets[i-1] {
			return invalid("secrets", "must be distinct names of the form [a-z0-9][a-z0-9._-]*, in ascending order")
		}
	}
	if err := checkTimeout(b.Timeout); err != nil {
		return err
	}
	return checkTemplate(b.Template)
}

func checkTimeout(ns int64) error {
	if ns < int64(time.Second) || ns > MaxWall {
		return invalid("timeout", "must be from 1s to 24h")
	}
	return nil
}

// Encode returns the canonical body.
func (b *CreateBody) Encode() ([]byte, error) { return encode("sandbox", b) }

// DecodeCreateBody parses and validates the body of sandbox.create.
func DecodeCreateBody(body []byte) (*CreateBody, error) { return decode[CreateBody]("sandbox", body) }

// ExtendBody is the body of sandbox.extend.
type ExtendBody struct {
	Claim   uint64 `cbor:"1,keyasint"`
	Timeout int64  `cbor:"2,keyasint"` // ns from this event until the session ends
}

// Check validates the body.
func (b *ExtendBody) Check() error { return checkTimeout(b.Timeout) }

// Encode returns the canonical body.
func (b *ExtendBody) Encode() ([]byte, error) { return encode("extension", b) }

// DecodeExtendBody parses and validates the body of sandbox.extend.
func DecodeExtendBody(body []byte) (*ExtendBody, error) { return decode[ExtendBody]("extension", body) }

// KillBody is the body of sandbox.kill.
type KillBody struct {
	Claim uint64 `cbor:"1,keyasint"`
}

// Check validates the body.
func (b *KillBody) Check() error { return nil }

// Encode returns the canonical body.
func (b *KillBody) Encode() ([]byte, error) { return encode("kill", b) }

// DecodeKillBody parses the body of sandbox.kill.
func DecodeKillBody(body []byte) (*KillBody, error) { return decode[KillBody]("kill", body) }

// Assignment is the part of a session that does not change once it has a node.
type Assignment struct {
	Claim       uint64     `cbor:"1,keyasint"`
	Agent       nhi.ID     `cbor:"2,keyasint"`
	Link        nhi.LinkID `cbor:"3,keyasint"`
	Account     nhi.ID     `cbor:"4,keyasint"`
	Node        nhi.ID     `cbor:"5,keyasint"`
	Template    string     `cbor:"6,keyasint"`
	TemplateID  nhi.Digest `cbor:"7,keyasint"`
	Image       nhi.Digest `cbor:"8,keyasint"`
	Class       Class      `cbor:"9,keyasint"`
	Resources   Resources  `cbor:"10,keyasint"`
	Network     Network    `cbor:"11,keyasint"`
	Secrets     []string   `cbor:"12,keyasint,omitempty"`
	Idle        int64      `cbor:"13,keyasint"` // ns
	PolicyEpoch uint64     `cbor:"14,keyasint"` // when the session was created
}

// Encode returns the canonical encoding.
func (a *Assignment) Encode() []byte { return canon.MustMarshal(a) }

// DecodeAssignment parses the result of Assignment.Encode.
func DecodeAssignment(b []byte) (*Assignment, error) {
	a := new(Assignment)
	if err := canon.Unmarshal(b, a); err != nil {
		return nil, fmt.Errorf("decode assignment: %w", err)
	}
	return a, a.Resources.Check()
}

// GapBody is the body of system.sandbox.gap. Usage after the last sample is unknown and not charged.
type GapBody struct {
	Claim   uint64 `cbor:"1,keyasint"`
	Node    nhi.ID `cbor:"2,keyasint"`
	Samples uint64 `cbor:"3,keyasint"` // that were committed
	From    int64  `cbor:"4,keyasint"` // time of the last sample, or of the binding
	Until   int64  `cbor:"5,keyasint"` // the session cannot have run longer
}
