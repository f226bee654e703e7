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
	if v.Active() >= level.Oversight {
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

// checkLevel reports level2Error at the edge, with the fix.
func checkLevel(_ context.Context, v ledger.View, ev *nhi.Event, _ *nhi.PublicKey) error {
	if level2Error(v, ev) != nil {
		return fmt.Errorf("%s uses fields of feature level %d; upgrade all nodes, then run creto cluster finalize", ev.Kind, level.Oversight)
	}
	return nil
}
