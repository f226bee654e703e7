package signin

import (
	"slices"
	"time"

	"github.com/creto-systems/creto/access/kind"
	"github.com/creto-systems/creto/access/people"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/canon"
	"github.com/creto-systems/creto/nhi/registry"
	"github.com/creto-systems/creto/sandbox"
)

// A provider refuses a refresh in the same way for an expired login and for a leaver. Another login
// can tell them apart, because it must ask the provider again before its token expires. So the
// person's access ends when the last such token does, unless the provider confirms them first.
//
// Revoking a delegation destroys the work in its sandboxes. So while the person has one, the refused
// login's token lasts until it expires, as it would have without the refresh, and the command saves
// the work with it. Console sessions and votes still end with the last login in use.

const (
	// sandboxGrace is the least time for which a refused person keeps their sandboxes.
	sandboxGrace = 10 * time.Minute
	// lastPushTime is the end of that time, in which a node pushes the work of a run without its command.
	lastPushTime = time.Minute
	// RunPatience is the least time that a refused person has to sign in again, and so keep their runs.
	RunPatience = sandboxGrace - lastPushTime

	// maxLogins bounds a person's row. Dropping the oldest login can only make a revocation earlier.
	maxLogins = 32

	timerRefusal = "signin.refusal" // Ref is the human
)

// loginToken is the newest token of one login.
type loginToken struct {
	Login   nhi.Digest `cbor:"1,keyasint"`
	Token   nhi.Digest `cbor:"2,keyasint"`
	Expires int64      `cbor:"3,keyasint"` // ns
}

func loginTokensKey(human nhi.ID) []byte { return append([]byte("t"), human[:]...) }

// loginTokens returns the newest tokens of a person's recent logins, oldest first.
func loginTokens(v ledger.View, human nhi.ID) []loginToken {
	return *getRow[[]loginToken](v, loginTokensKey(human))
}

// recordLoginToken returns the writes that make a token the newest of its login.
func recordLoginToken(v ledger.View, at ledger.Stamp, human nhi.ID, newest loginToken) []ledger.Write {
	if v.Active() < level.ExpiredLogins || newest.Login == (nhi.Digest{}) {
		return nil
	}
	tokens := slices.DeleteFunc(loginTokens(v, human), func(t loginToken) bool {
		return t.Login == newest.Login || t.Expires <= at.Time
	})
	tokens = append(tokens, newest)
	return []ledger.Write{setRow(loginTokensKey(human), tokens[max(len(tokens)-maxLogins, 0):])}
}

// inUse reports whether a login has not ended, and its token still works.
func (t loginToken) inUse(v ledger.View, at ledger.Stamp, human nhi.ID) bool {
	rv := ledger.RegistryView(v)
	token, err := registry.ResolveToken(rv, t.Token, v.NextIndex())
	if err != nil || token.Live(at.Time) != nil || LoginEnded(v, t.Login) {
		return false
	}
	if token.Link.IsZero() { // a role token
		return !people.SessionEnded(v, human, token.Created)
	}
	_, err = registry.ResolveChain(rv, token.Link, v.NextIndex())
	return err == nil
}

// recordRefusal adds to d the effects of the provider's refusal of one login.
func recordRefusal(v ledger.View, ev *ledger.Event, at ledger.Stamp, b *kind.EndLoginBody, d *ledger.Decision) {
	var own loginToken
	var othersEnd int64
	for _, t := range loginTokens(v, b.Human) {
		if t.Login == b.Login {
			own = t
		} else if t.inUse(v, at, b.Human) {
			othersEnd = max(othersEnd, t.Expires)
		}
	}
	hasSandbox := v.Active() >= level.ExpiredLogins && sandbox.HasOpen(v, GetPerson(v, b.Human).Agent)
	refusedBefore := people.RefusedByProvider(v, b.Human)
	if hasSandbox && refusedBefore && people.RefusalDue(v, b.Human) != 0 {
		return // more refusals must not buy more time
	}
	due := othersEnd
	if hasSandbox && !refusedBefore {
		due = max(due, people.RefusalDue(v, b.Human), at.Time+int64(sandboxGrace))
		if own.inUse(v, at, b.Human) {
			due = max(due, own.Expires)
		}
	}
	switch {
	case due == 0:
		revokeAccess(v, at, b.Human, ev.Agent, d)
		return
	case othersEnd == 0:
		d.Writes = append(d.Writes, people.RecordRefusalWithDue(v, b.Human, due))
	default:
		d.Writes = append(d.Writes, people.DeferRefusal(v, b.Human, due))
	}
	if !hasSandbox && own.Login == b.Login {
		d.Writes = append(d.Writes, endShortTokens(v, at, []nhi.Digest{own.Token})...)
	}
	d.Timers = append(d.Timers, ledger.Timer{Due: due, Name: timerRefusal, Ref: b.Human[:]})
}

// RevocationIsNear reports whether a deferred refusal is about to revoke a chain, so that its runs
// must deliver their work now.
func RevocationIsNear(v ledger.View, chain *registry.Chain, now int64) bool {
	due := people.RefusalDue(v, chain.Root)
	if due == 0 || now < due-int64(lastPushTime) {
		return false
	}
	return slices.Contains(chain.Members(), GetPerson(v, chain.Root).Agent)
}

// expireRefusal revokes the access of a person whom the provider has not confirmed in time.
func expireRefusal(v ledger.View, t ledger.Timer, at ledger.Stamp) (d ledger.Decision) {
	human := nhi.ID(t.Ref)
	if due := people.RefusalDue(v, human); due == 0 || due > at.Time {
		return d // the timer is of an earlier refusal
	}
	revokeAccess(v, at, human, nhi.ID{}, &d)
	d.Leaves = []ledger.SystemLeaf{{Kind: kind.Unconfirmed, Agent: human, Body: canon.MustMarshal(kind.UnconfirmedBody{Human: human})}}
	return d
}

// revokeAccess adds to d what ends a person's tokens, runs and console sessions, and keeps their
// decisions from counting.
func revokeAccess(v ledger.View, at ledger.Stamp, human, by nhi.ID, d *ledger.Decision) {
	p := GetPerson(v, human)
	p.endTokens(v, at, by, d)
	d.Writes = append(d.Writes, people.RecordRefusal(v, human), setRow(personKey(human), p))
}
