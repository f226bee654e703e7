package sandbox

import (
	"encoding/binary"
	"fmt"
	"slices"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/canon"
	"github.com/creto-systems/creto/sandbox/kind"
)

// runRow is apart from the claim's row, because every call and action rewrites it.
type runRow struct {
	Counts kind.RunCounts `cbor:"1,keyasint"`
	Closed bool           `cbor:"2,keyasint,omitempty"`
}

func readRun(v ledger.View, claim uint64) *runRow {
	if row, ok := read[runRow](v, TableRun, indexKey(claim)); ok {
		return row
	}
	return new(runRow)
}

// RunOfToken returns the run that a token was issued for, or 0.
func RunOfToken(v ledger.View, token nhi.Digest) uint64 {
	if v.Active() < level.Runs {
		return 0
	}
	value, ok := v.Get(TableRunToken, token[:])
	if !ok {
		return 0
	}
	return binary.BigEndian.Uint64(value)
}

// RunOfEvent returns the run with whose token an event was made, or 0.
func RunOfEvent(v ledger.View, ev *nhi.Event) uint64 {
	if ev.Gateway == nil {
		return 0
	}
	return RunOfToken(v, ev.Gateway.Token)
}

// runTokens returns the digests of a run's tokens in ascending order.
func runTokens(v ledger.View, claim uint64) (tokens []nhi.Digest) {
	prefix := indexKey(claim)
	v.Scan(TableRun, prefix, nil, false, func(key, _ []byte) bool {
		if len(key) > len(prefix) {
			tokens = append(tokens, nhi.Digest(key[len(prefix):]))
		}
		return true
	})
	return tokens
}

// AddRunToken returns the writes that make a new token one of a run's, or a refusal.
func AddRunToken(v ledger.View, claim uint64, token nhi.Digest) ledger.Decision {
	if RunOfToken(v, token) != 0 {
		return refuse(verify.OutcomeConflict, "the token was issued before")
	}
	if len(runTokens(v, claim)) >= kind.MaxRunTokens {
		return refuse(verify.OutcomeLimit, fmt.Sprintf("the run has used its %d tokens; start a new run", kind.MaxRunTokens))
	}
	return ledger.Decision{Writes: []ledger.Write{
		{Table: TableRun, Key: slices.Concat(indexKey(claim), token[:]), Value: []byte{rowVersion}},
		{Table: TableRunToken, Key: token[:], Value: indexKey(claim)},
	}}
}

// CountInRun returns the write that adds to a run's counts. open is false if the run has ended.
func CountInRun(v ledger.View, claim uint64, more kind.RunCounts) (write ledger.Write, open bool) {
	row := readRun(v, claim)
	row.Counts.Calls += more.Calls
	row.Counts.Requests += more.Requests
	row.Counts.Claims += more.Claims
	return ledger.Write{Table: TableRun, Key: indexKey(claim), Value: canon.MustMarshal(row)}, !row.Closed
}

// closeRun freezes a run's counts and logs them.
func (c *change) closeRun(claim uint64, row *claimRow) {
	counts := readRun(c.v, claim).Counts
	c.set(TableRun, indexKey(claim), runRow{Counts: counts, Closed: true})
	restore, _ := ledger.LastRestore(c.v)
	body := kind.RunEndBody{Claim: claim, Counts: counts, Tokens: runTokens(c.v, claim), Restored: restore.Index > claim}
	var budget kind.Amount
	if cost, ok := CostOfRun(c.v, claim); ok {
		budget = cost.Budget
	}
	c.d.Leaves = append(c.d.Leaves, ledger.SystemLeaf{
		Kind: kind.RunEnd, Agent: row.Agent, Link: row.Link, Account: row.Account, Ref: kind.RunEndRef(claim, budget),
		Body: canon.MustMarshal(body),
	})
}
