package oversight

import (
	"slices"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/ledger/rows"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/callerteam"
	"github.com/creto-systems/creto/nhi/canon"
	"github.com/creto-systems/creto/nhi/registry"
	"github.com/creto-systems/creto/oversight/kind"
)

// Team is the stored record of a team.
type Team struct {
	Supervision string   `cbor:"1,keyasint"`
	Groups      []string `cbor:"2,keyasint,omitempty"` // whose members approve
	People      []nhi.ID `cbor:"3,keyasint,omitempty"` // who approve
	Index       uint64   `cbor:"4,keyasint"`           // of the event that set it
	OwnLogin    bool     `cbor:"5,keyasint,omitempty"` // see kind.TeamBody

	OtherPrograms bool `cbor:"6,keyasint,omitempty"` // see kind.OtherPrograms
}

// teamKey is the key of a team's record in TableManagers.
func teamKey(account nhi.ID) []byte { return append(account[:], 't') }

// TeamOf returns an account's own team record, or nil.
func TeamOf(v ledger.View, account nhi.ID) *Team {
	if v.Active() < level.Teams {
		return nil
	}
	key := teamKey(account)
	value, ok := v.Get(TableManagers, key)
	if !ok {
		return nil
	}
	return rows.Decode[Team](TableManagers, key, value)
}

// TeamAccounts returns the accounts that have a team record or managers, ascending. It reads every
// team, so Apply must not call it.
func TeamAccounts(v ledger.View) (accounts []nhi.ID) {
	v.Scan(TableManagers, nil, nil, false, func(key, _ []byte) bool {
		accounts = append(accounts, nhi.ID(key[:len(nhi.ID{})]))
		return true
	})
	return slices.Compact(accounts)
}

// CallerTeam returns the team of a signer with a delegation chain, which can be nil, whose event
// charges an account. It is zero if the signer has no team.
func CallerTeam(v ledger.View, chain *registry.Chain, account nhi.ID, ancestors func(ledger.View, nhi.ID) []nhi.ID) callerteam.Team {
	if v.Active() < level.Teams {
		return callerteam.Team{}
	}
	return callerteam.Directory{
		Ancestors: func(id nhi.ID) []nhi.ID { return ancestors(v, id) },
		Supervision: func(id nhi.ID) string {
			if team := TeamOf(v, id); team != nil {
				return team.Supervision
			}
			return ""
		},
	}.OfChain(chain, account)
}

// OwnLoginTeam returns the nearest team from an account upwards, and whether it has OwnLogin.
func OwnLoginTeam(v ledger.View, account nhi.ID, ancestors func(ledger.View, nhi.ID) []nhi.ID) (nhi.ID, bool) {
	team := CallerTeam(v, nil, account, ancestors).Account
	return team, !team.IsZero() && TeamOf(v, team).OwnLogin
}

// setTeam replaces a team's record. The ledger has checked the signer's right and the policy's
// decision, as for a publication.
func (o *Oversight) setTeam(v ledger.View, ev *ledger.Event, b *kind.TeamBody) ledger.Decision {
	unusable := func(id nhi.ID) bool {
		who, ok := human(v, id)
		return !ok || who.Status == registry.Revoked
	}
	switch {
	case ev.Chain != nil || ev.Signer == nil || ev.Signer.Type != registry.Authority && ev.Signer.Type != registry.Human:
		return refuse(verify.OutcomeUnauthorized, kind.Refusal{
			Reason: kind.ReasonNotSigner, Hint: "only the authority or a person can change a team, and not under a delegation",
		})
	case len(o.ancestors(v, b.Account)) == 0:
		return refuse(verify.OutcomeNotFound, kind.Refusal{
			Reason: kind.ReasonInvalid, Hint: "the team must be an account below the root account",
		})
	case slices.ContainsFunc(b.People, unusable):
		return refuse(verify.OutcomeNotFound, kind.Refusal{
			Reason: kind.ReasonUnknownHuman, Hint: "every approver must be a registered person who is not revoked",
		})
	}
	row := Team{Supervision: b.Supervision, Groups: b.Groups, People: b.People, Index: v.NextIndex(), OwnLogin: b.OwnLogin}
	if v.Active() >= level.OtherPrograms {
		says := func(allowed bool) bool {
			return slices.Contains(ev.Addenda, nhi.AddendumDigest(kind.OtherPrograms(allowed)))
		}
		old := TeamOf(v, b.Account)
		row.OtherPrograms = !says(false) && (says(true) || old != nil && old.OtherPrograms)
	}
	return ledger.Decision{
		Writes: []ledger.Write{{Table: TableManagers, Key: teamKey(b.Account), Value: canon.MustMarshal(row)}},
		Bump:   ledger.BumpEntities, // cached decisions depend on the team
	}
}
