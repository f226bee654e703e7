// Package adminhistory decides whether a client may follow a restore without asking anybody.
//
// [verify.VerifyRestore] accepts every key that an admin ever had, because a proof can omit the event
// that retired one. A client therefore saves the proof with each checkpoint. A key that the saved
// proof shows as rotated, revoked or suspended can sign nothing that the client has not seen yet.
package adminhistory

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/fxamacker/cbor/v2"

	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/canon"
)

// ErrUnconfirmed means that a restore or recovery is not signed by the admins whom a client last saw.
var ErrUnconfirmed = errors.New("this client cannot confirm that the ledger's current admins have signed it")

// Client is what a client knows of a ledger.
type Client struct {
	Trust *verify.Trust
	Head  *verify.Note // the saved checkpoint, or nil
	Proof []byte       // the [verify.RestoreProof] that was saved with Head, or nil
}

// Confirm checks a proof that [verify.VerifyRestore] has turned into r. It returns nil if r changes
// nothing for the client, if admins whom the client last saw have signed it, or if the client has the
// restored cluster's trust file. Otherwise the error matches [ErrUnconfirmed].
func (c Client) Confirm(proof []byte, r *verify.Restore) error {
	if !c.isSuperseded(r) && r.Continue(c.Trust, c.Head) == c.Trust {
		return nil
	}
	p, err := decode(proof)
	if err != nil {
		return err
	}
	if c.hasNewTrustFile(p) {
		return nil
	}
	cause := "it has saved no list of them"
	if seen := c.seen(); seen != nil {
		if isSignedByCurrentKeys(p, seen) {
			return nil
		}
		cause = "it has seen the signing keys rotated or revoked"
	}
	what, fix := "restored from a backup", "use the new trust file from them"
	if r.Recovery { // it keeps the log key, so no trust file confirms it
		what, fix = "recovered", "delete the saved checkpoint, and use the new trust file from them"
	}
	return fmt.Errorf("the cluster says that it was %s on %s, but %w: %s; if its operators confirm this, %s",
		what, r.Signed.UTC().Format(time.RFC3339), ErrUnconfirmed, cause, fix)
}

// ShouldSave reports whether a proof replaces c.Proof, once the cluster's checkpoint is accepted. Only
// a confirmed restore makes a client forget a step, so a node that is behind does not.
func (c Client) ShouldSave(proof []byte) bool {
	p, err := decode(proof)
	if err != nil || bytes.Equal(proof, c.Proof) {
		return false
	}
	seen := c.seen()
	if seen == nil {
		return true
	}
	n := len(seen.Steps)
	extends := len(p.Steps) >= n && slices.EqualFunc(p.Steps[:n], seen.Steps, isSameStep)
	if extends && !slices.ContainsFunc(p.Steps[n:], isStatement) {
		return true
	}
	r, err := verify.VerifyRestore(proof, c.Trust.LedgerID)
	if err != nil {
		return false
	}
	return (extends || c.isSuperseded(r)) && (c.hasNewTrustFile(p) || isSignedByCurrentKeys(p, seen))
}

func (c Client) isSuperseded(r *verify.Restore) bool { return c.Head != nil && r.Supersedes(c.Head) }

// seen returns nil if the client has no usable proof.
func (c Client) seen() *verify.RestoreProof {
	if p, err := decode(c.Proof); err == nil && c.Head != nil {
		return p
	}
	return nil
}

// hasNewTrustFile reports whether the trust file has the last restore's log key, and the saved
// checkpoint does not. One without a quorum is only a pinned key, which the cluster itself has supplied.
func (c Client) hasNewTrustFile(p *verify.RestoreProof) bool {
	restored := verify.Trust{LedgerID: c.Trust.LedgerID}
	for _, step := range p.Steps {
		if key, ok := logKeyOf(step); ok {
			restored.Logs = []verify.TrustLog{{Key: key}}
		}
	}
	restored.FollowHandovers(p.Handovers)
	isTrusted := func(l verify.TrustLog) bool {
		return slices.ContainsFunc(c.Trust.Logs, func(own verify.TrustLog) bool { return own.Key == l.Key })
	}
	signedHead := func(l verify.TrustLog) bool {
		return c.Head != nil && slices.ContainsFunc(c.Head.Signatures, l.Key.Matches)
	}
	return c.Trust.Quorum != verify.QuorumNone && slices.ContainsFunc(restored.Logs, isTrusted) && !slices.ContainsFunc(restored.Logs, signedHead)
}

func decode(proof []byte) (*verify.RestoreProof, error) {
	p := new(verify.RestoreProof)
	return p, canon.UnmarshalMax(proof, p, verify.MaxRestoreProof)
}

func isStatement(s verify.RestoreStep) bool { return s.Signature == nil }

func isSameStep(a, b verify.RestoreStep) bool { return bytes.Equal(a.Payload, b.Payload) }

// These types have the fields of package ledger's that matter here. Clients do not link that package.
type (
	genesis struct {
		Admins []struct {
			ID     nhi.ID    `cbor:"1,keyasint"`
			Suite  nhi.Suite `cbor:"2,keyasint"`
			Public []byte    `cbor:"3,keyasint"`
		} `cbor:"6,keyasint"`
		Threshold uint64 `cbor:"7,keyasint"`
	}
	signedStatement struct {
		Statement  []byte `cbor:"1,keyasint"`
		Signatures []struct {
			Admin     nhi.ID `cbor:"1,keyasint"`
			Signature []byte `cbor:"2,keyasint"`
		} `cbor:"2,keyasint"`
	}
	statement struct {
		LogKey string `cbor:"13,keyasint"`
	}
)

// logKeyOf returns the new log key if a step is a restore.
func logKeyOf(step verify.RestoreStep) (verify.VKey, bool) {
	var signed signedStatement
	var s statement
	if !isStatement(step) || cbor.Unmarshal(step.Payload, &signed) != nil || cbor.Unmarshal(signed.Statement, &s) != nil {
		return verify.VKey{}, false
	}
	key, err := verify.ParseVKey(s.LogKey)
	return key, err == nil
}
