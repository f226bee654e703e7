package refusal

import (
	"strings"

	meter "github.com/creto-systems/creto/meter/kind"
)

// An agent of a strict tenant cannot read kill switches, so this hint names who can.
const killSwitchHint = "ask an administrator or approver, who can run `creto kill-switch list`; " +
	"whoever set the kill switch, or a tenant admin, can run `creto kill-switch clear AGENT` (or `--all`)"

// storedHints rewords hints that are part of the replicated state and so cannot change at the source.
var storedHints = strings.NewReplacer(
	"ask who administers the account for a higher limit (quota.set)", "an administrator can raise the limit with `creto quota set`",
	"ask the link's issuer for a link with a larger budget", "the issuer can create a delegation with a larger budget",
	"whoever stands in the requester's delegation chain cannot decide", "a person in the requester's delegation chain cannot decide, under any of their identities",
	"a group may be empty or an approver out of office", "the agent's owner cannot approve, so a group may have nobody else, or an approver may be out of office",
	"give this one an account of its own below the customer's",
	"create an account below the customer's with `creto account create`, and name it with --at",
	"without an approver who is suspended or revoked since, the quorum is not there",
	"an approval no longer counts: its approver is suspended or revoked, has lost the right, or must sign in again",
)

// Reword returns the current wording of a hint that the ledger stored.
func Reword(hint string) string { return storedHints.Replace(hint) }

const heldHint = "open reservations or model calls hold the rest: an administrator can list them with `creto quota reservations` " +
	"and `creto inference calls`, and free a reservation with `creto quota release`; or "

// LimitHint says who can raise the quota or budget that refused an event, and how to free held units
// if they caused the refusal. currency is empty unless the meter counts money.
func LimitHint(q *meter.Refusal, currency string) string {
	hint := Reword(q.Hint)
	if currency != "" {
		hint = strings.ReplaceAll(hint, "creto quota", "creto budget")
	}
	if q.Want > q.Remaining && q.Want-q.Remaining <= q.Open {
		return heldHint + hint
	}
	return hint
}
