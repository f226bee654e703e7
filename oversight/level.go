package oversight

import (
	"context"
	"fmt"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/canon"
	"github.com/creto-systems/creto/oversight/kind"
)

// level2Error returns the error that a level 2 binary gives for a request or policy with newer
// fields, while the ledger is below level 3.
func level2Error(v ledger.View, ev *nhi.Event) error {
	if v.Active() >= level.Oversight || ev.Kind != kind.Request && ev.Kind != kind.Publish {
		return nil
	}
	if ev.Kind == kind.Request {
		return canon.Unmarshal(ev.Body, new(struct {
			Action    kind.Action        `cbor:"1,keyasint"`
			Rendered  nhi.Digest         `cbor:"2,keyasint"`
			Reasoning nhi.Digest         `cbor:"3,keyasint,omitzero"`
			Reserve   []kind.Reservation `cbor:"4,keyasint,omitempty"`
			TTL       int64              `cbor:"5,keyasint,omitzero"`
		}))
	}
	var policy kind.PublishBody
	if err := canon.Unmarshal(ev.Body, &policy); err != nil || len(policy.Chains) == 0 {
		return err
	}
	return canon.UnmarshalMax(policy.Chains, new([]struct {
		Name  string `cbor:"1,keyasint"`
		Steps []struct {
			Eligible []nhi.ID `cbor:"1,keyasint"`
			Approve  uint32   `cbor:"2,keyasint"`
			Deny     uint32   `cbor:"3,keyasint"`
			Timeout  int64    `cbor:"4,keyasint"`
		} `cbor:"2,keyasint"`
		Hold int64 `cbor:"4,keyasint,omitzero"`
	}), kind.MaxChainsBytes)
}

// The bodies that level.ToolControl extends, as a level 3 binary declares them.
type (
	level3Request struct {
		Action struct {
			Operation  string `cbor:"1,keyasint"`
			Resource   string `cbor:"2,keyasint"`
			Parameters []byte `cbor:"3,keyasint"`
			Agent      nhi.ID `cbor:"4,keyasint"`
			Run        string `cbor:"5,keyasint"`
		} `cbor:"1,keyasint"`
		Rendered   nhi.Digest         `cbor:"2,keyasint"`
		Reasoning  nhi.Digest         `cbor:"3,keyasint,omitzero"`
		Reserve    []kind.Reservation `cbor:"4,keyasint,omitempty"`
		TTL        int64              `cbor:"5,keyasint,omitzero"`
		Key        nhi.Digest         `cbor:"6,keyasint,omitzero"`
		Memory     nhi.Digest         `cbor:"7,keyasint,omitzero"`
		Checkpoint nhi.Digest         `cbor:"8,keyasint,omitzero"`
		Supersedes uint64             `cbor:"9,keyasint,omitzero"`
	}
	level3Claim struct {
		Request      uint64     `cbor:"1,keyasint"`
		ActionDigest nhi.Digest `cbor:"2,keyasint"`
	}
	level3Decide struct {
		Ballots    []kind.Ballot `cbor:"1,keyasint"`
		Choice     kind.Choice   `cbor:"2,keyasint"`
		Reason     nhi.Digest    `cbor:"3,keyasint,omitzero"`
		Parameters []byte        `cbor:"4,keyasint,omitempty"`
		Atomic     bool          `cbor:"5,keyasint,omitzero"`
		By         kind.Actor    `cbor:"20,keyasint,omitzero"`
	}
)

// level3Error returns the error that a level 3 binary gives when it decodes a request, claim or
// decision, while the ledger is below level.ToolControl. It must precede every other check of the body.
func level3Error(v ledger.View, ev *nhi.Event) error {
	const maxBody = 64 << 10
	if v.Active() >= level.ToolControl {
		return nil
	}
	switch ev.Kind {
	case kind.Request:
		return canon.UnmarshalMax(ev.Body, new(level3Request), maxBody)
	case kind.Claim:
		return canon.UnmarshalMax(ev.Body, new(level3Claim), maxBody)
	case kind.Decide:
		return canon.UnmarshalMax(ev.Body, new(level3Decide), maxBody)
	}
	return nil
}

// level4Error returns the error that a level 4 binary gives when it decodes a claim or a standing grant,
// while the ledger is below level.OwnerConfirms.
func level4Error(v ledger.View, ev *nhi.Event) error {
	const maxBody = 64 << 10
	switch {
	case v.Active() >= level.OwnerConfirms:
	case ev.Kind == kind.Claim:
		return canon.UnmarshalMax(ev.Body, new(struct {
			Request      uint64     `cbor:"1,keyasint"`
			ActionDigest nhi.Digest `cbor:"2,keyasint"`
			Call         nhi.Digest `cbor:"3,keyasint,omitzero"`
			Conversation nhi.Digest `cbor:"4,keyasint,omitzero"`
		}), maxBody)
	case ev.Kind == kind.Standing:
		return canon.UnmarshalMax(ev.Body, new(struct {
			Agent     nhi.ID     `cbor:"1,keyasint"`
			Operation string     `cbor:"2,keyasint"`
			Resource  string     `cbor:"3,keyasint"`
			Equal     []byte     `cbor:"4,keyasint,omitempty"`
			AtMost    []byte     `cbor:"5,keyasint,omitempty"`
			Uses      uint32     `cbor:"6,keyasint"`
			Duration  int64      `cbor:"7,keyasint"`
			By        kind.Actor `cbor:"20,keyasint,omitzero"`
		}), maxBody)
	}
	return nil
}

// checkLevel reports the errors of earlier levels at the edge, with the fix.
func checkLevel(_ context.Context, v ledger.View, ev *nhi.Event, _ *nhi.PublicKey) error {
	var needed int
	switch {
	case level4Error(v, ev) != nil:
		needed = level.OwnerConfirms
	case level3Error(v, ev) != nil:
		needed = level.ToolControl
	case level2Error(v, ev) != nil:
		needed = level.Oversight
	default:
		return nil
	}
	return fmt.Errorf("%s uses fields of feature level %d; upgrade all nodes, then run creto cluster finalize", ev.Kind, needed)
}
