package update

import (
	"fmt"
	"time"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/rows"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/authz/roles"
	"github.com/creto-systems/creto/nhi/canon"
	"github.com/creto-systems/creto/nhi/registry"
)

// VoteLifetime is how long a first vote waits for the second.
const VoteLifetime = 7 * 24 * time.Hour

// maxRotations bounds the work of one vote. An admin with more rotations must be enrolled again.
const maxRotations = 256

func isApprover(v ledger.View, id *registry.Identity) bool {
	return id.Type == registry.Admin && id.Status == registry.Active &&
		ledger.RolesOf(v, id).Has(roles.Operator) && hasApprovedKey(v, id)
}

// hasApprovedKey reports whether an admin's current key leads back to a key of the genesis record
// or to an enrolled key, through rotations that the admin signed.
func hasApprovedKey(v ledger.View, admin *registry.Identity) bool {
	identities := ledger.RegistryView(v)
	enrolled, isEnrolled := rows.Get[Enrolled](v, tableUpdates, rowKey(prefixApprover, admin.ID[:]))
	current := admin.Key
	for range maxRotations + 1 {
		key, err := registry.ResolveKey(identities, current, v.NextIndex())
		if err != nil {
			return false
		}
		if key.From == 0 || isEnrolled && enrolled.Key == current {
			return true
		}
		if leaf, ok := v.Leaf(key.From); !ok || leaf.Agent != admin.ID {
			return false
		}
		before, err := registry.ResolveIdentity(identities, admin.ID, key.From-1)
		if err != nil {
			return false
		}
		current = before.Key
	}
	return false
}

// hasSoleFounder reports whether the cluster has never had a second approver. It does not count
// active approvers, because one admin can revoke the others.
func hasSoleFounder(v ledger.View) bool {
	anyEnrolled := false
	v.Scan(tableUpdates, rowKey(prefixApprover, nil), nil, false, func(_, _ []byte) bool {
		anyEnrolled = true
		return false
	})
	if anyEnrolled {
		return false
	}
	leaf, _ := v.Leaf(0)
	genesis, err := ledger.DecodeGenesis(leaf.Event)
	if err != nil {
		panic(fmt.Errorf("update: corrupt genesis record: %w", err)) // stops the node
	}
	return len(genesis.Admins) == 1
}

// pendingVote is the first vote of a ballot.
type pendingVote struct {
	Admin nhi.ID    `cbor:"1,keyasint"`
	Key   nhi.KeyID `cbor:"2,keyasint"`
	Time  int64     `cbor:"3,keyasint"`
}

func (p *pendingVote) counts(v ledger.View, now int64) bool {
	signer, err := registry.ResolveSigner(ledger.RegistryView(v), p.Key, v.NextIndex())
	return err == nil && now-p.Time < int64(VoteLifetime) &&
		signer.Key.RevokedAt == 0 && !signer.Suspect(p.Time) && isApprover(v, signer.Identity)
}

// vote stores the event as the first vote of a ballot, or calls complete if it is the second.
func vote(v ledger.View, ballot []byte, ev *ledger.Event, at ledger.Stamp, complete func(approvers []nhi.ID) ledger.Decision) ledger.Decision {
	voter := ev.Signer.ID
	first, ok := rows.Get[pendingVote](v, tableUpdates, ballot)
	if !ok || !first.counts(v, at.Time) {
		return ledger.Decision{
			Detail: canon.MustMarshal(Tally{Approvers: []nhi.ID{voter}}),
			Writes: []ledger.Write{{Table: tableUpdates, Key: ballot, Value: canon.MustMarshal(pendingVote{voter, ev.Key, at.Time})}},
		}
	}
	if first.Admin == voter {
		return refuse(verify.OutcomeExists, Refusal{Reason: ReasonAlreadyVoted})
	}
	d := complete([]nhi.ID{first.Admin, voter})
	d.Writes = append(d.Writes, ledger.Write{Table: tableUpdates, Key: ballot, Delete: true})
	return d
}
