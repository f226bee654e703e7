package mailbox

import (
	"errors"

	"github.com/creto-systems/creto/messaging/kind"
	creto "github.com/creto-systems/creto/sdk/go"
)

// Reason is a failure that the client detects. Match it with errors.Is. The ledger's refusals match
// a kind.Reason, such as kind.ReasonMailboxFull, and are also a *creto.RefusedError.
type Reason string

// Reasons in Message.Err. ErrKeyChanged and ErrStaleKeys are also errors of Send.
const (
	ErrAltered    Reason = "altered"
	ErrReplayed   Reason = "replayed"
	ErrOversized  Reason = "oversized"
	ErrNoSession  Reason = "no_session"
	ErrKeyChanged Reason = "key_changed"
	ErrStaleKeys  Reason = "stale_keys"

	ErrOutdatedStore Reason = "outdated_store"
)

// Reasons of failed calls.
const (
	ErrUnproved    Reason = "unproved"
	ErrForeignKeys Reason = "foreign_keys"
	ErrPending     Reason = "pending"
	ErrKeyReused   Reason = "idempotency_key_reused"
	ErrNoMessage   Reason = "no_message"
	ErrContent     Reason = "content_mismatch"
	ErrBusy        Reason = "busy"
	ErrStore       Reason = "store"
)

var reasonTexts = map[Reason]string{
	ErrAltered:     "the message was altered or does not decrypt",
	ErrReplayed:    "the message is a replay",
	ErrOversized:   "the message exceeds the size limit",
	ErrNoSession:   "this store does not have the message's keys",
	ErrKeyChanged:  "the peer's messaging key and signing key have both changed",
	ErrStaleKeys:   "the peer's keys are older than those seen before",
	ErrUnproved:    "the cluster's proof does not verify against the trust file",
	ErrForeignKeys: "your own agent's published messaging keys do not belong to this mailbox store",
	ErrPending:     "the message is stored and may still be delivered",
	ErrKeyReused:   "the idempotency key was used for another message",
	ErrNoMessage:   "this store has no such message",
	ErrContent:     "the content differs from the message's",
	ErrBusy:        "another process is using the mailbox",
	ErrStore:       "the mailbox store is damaged, or belongs to another agent or key",

	ErrOutdatedStore: "the sender signed the message, but its keys differ from this store's; one of the two stores is probably an older copy",
}

// Error describes the reason.
func (r Reason) Error() string { return reasonTexts[r] }

// Code returns a stable name for an error: a Reason, a kind.Reason or an outcome such as
// "quota_exhausted". It returns "" for other errors.
func Code(err error) string {
	if r, ok := errors.AsType[Reason](err); ok {
		return string(r)
	}
	if r, ok := errors.AsType[kind.Reason](err); ok {
		return string(r)
	}
	if outcome, ok := creto.Outcome(err); ok {
		return outcome.String()
	}
	return ""
}

// ruleError is a refusal by a messaging rule.
type ruleError struct {
	reason  kind.Reason
	refusal error
}

func (e *ruleError) Error() string   { return e.reason.Error() }
func (e *ruleError) Unwrap() []error { return []error{e.reason, e.refusal} }

// refusalOf returns nil if an event took effect.
func refusalOf(event string, r *creto.Result) error {
	if r.Err() == nil {
		return nil
	}
	refusal := &creto.RefusedError{Kind: event, Result: r}
	if reason := kind.ReasonOf(r.Detail); reason != "" {
		return &ruleError{reason, refusal}
	}
	return refusal
}
