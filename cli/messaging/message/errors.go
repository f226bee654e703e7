package message

import (
	"errors"

	"github.com/creto-systems/creto/cli/cmdenv"
	"github.com/creto-systems/creto/cli/exit"
	"github.com/creto-systems/creto/messaging/kind"
	"github.com/creto-systems/creto/nhi/canon"
	"github.com/creto-systems/creto/nhi/registry"
	creto "github.com/creto-systems/creto/sdk/go"
	"github.com/creto-systems/creto/sdk/go/mailbox"
)

const (
	hintResend = "ask the sender to send it again"
	hintRetry  = "send the message again; if that fails too, run `creto message init`"
	hintFull   = "retry after the recipient has run `creto message receive`, or after older messages have expired"
	hintAccept = "get the fingerprint from the peer's own `creto message init`; if it matches, run `creto message accept-keys PEER FINGERPRINT`"
	hintScope  = "the delegation does not allow this; its owner can run `creto agent renew NAME --scope message.send`, adding the other scopes that the agent needs"
)

// remedies has the exit code and hint for each reason of the client and of the messaging rules.
var remedies = map[error]struct {
	code int
	hint string
}{
	mailbox.ErrAltered:    {exit.Signature, hintResend + ", and tell the operator"},
	mailbox.ErrReplayed:   {exit.Consistency, "its keys were already used, so it was discarded; tell the operator"},
	mailbox.ErrOversized:  {exit.Malformed, "ask the sender to split the content"},
	mailbox.ErrNoSession:  {exit.NotFound, "it was encrypted for a store that was lost or replaced; " + hintResend},
	mailbox.ErrKeyChanged: {exit.Untrusted, hintAccept},
	mailbox.ErrStaleKeys:  {exit.Untrusted, "the cluster may have been restored from a backup; " + hintAccept},
	mailbox.ErrUnproved:   {exit.Untrusted, "get the current trust file (`creto ledger trust`) and confirm its fingerprint; if it is current, tell the operator"},
	mailbox.ErrForeignKeys: {exit.Refused, "usually the mailbox is in use on another machine or in another CRETO_MAILBOX_DIR, or its store was lost; " +
		"use that store if it exists. If neither applies, somebody may have the agent's signing key, so replace it. To take over the mailbox, run " +
		"`creto message init --reset` for this agent, which ends all sessions, locks out the other store and makes pending messages unreadable"},
	mailbox.ErrOutdatedStore: {exit.NotFound, hintResend + "; it will use a new session. " +
		"Restoring a store from a backup or a machine snapshot causes this"},
	mailbox.ErrPending:   {exit.Unavailable, "the agent's next send or receive submits it again"},
	mailbox.ErrKeyReused: {exit.Refused, "use a new --idempotency-key, or repeat the first message exactly"},
	mailbox.ErrNoMessage: {exit.NotFound, "check the id and --agent, and run `creto message receive` first if the message is pending; a store knows the messages that it has sent or received in the last 90 days"},
	mailbox.ErrContent:   {exit.Local, "pass the exact bytes of the message on stdin, as `creto message receive --out DIR` saves them"},
	mailbox.ErrBusy:      {exit.Unavailable, "retry, or raise --timeout"},
	mailbox.ErrStore:     {exit.Local, "restore the agent's .mailbox-key file, or delete the store's directory and run `creto message init --reset`"},

	kind.ReasonSigner:          {exit.Refused, "pass --agent NAME"},
	kind.ReasonNoKeys:          {exit.Refused, "run `creto message init` for the sender"},
	kind.ReasonNoMailbox:       {exit.NotFound, "run `creto message init --agent RECIPIENT` on the recipient's machine; the operator can see with `creto agent list` whether it is revoked"},
	kind.ReasonSelf:            {exit.Local, "name another agent with --to"},
	kind.ReasonKeysReplaced:    {exit.Refused, hintRetry},
	kind.ReasonTooManyPrekeys:  {exit.Refused, "run `creto message init` again"},
	kind.ReasonNoPrekey:        {exit.Refused, "retry after the recipient has run `creto message init` or `creto message receive`, which publish new prekeys"},
	kind.ReasonTooManySessions: {exit.Quota, hintFull},
	kind.ReasonSessionEnded:    {exit.Refused, hintRetry},
	kind.ReasonHandshake:       {exit.Refused, hintRetry},
	kind.ReasonSequence:        {exit.Refused, "a copy of the store is in use; delete the copy, then send the message again"},
	kind.ReasonTooLarge:        {exit.Local, "split the content, or send a reference to it"},
	kind.ReasonTTL:             {exit.Local, "pass a --ttl from 1s to 7d"},
	kind.ReasonMailboxFull:     {exit.Quota, hintFull},
	kind.ReasonMailboxBytes:    {exit.Quota, hintFull},
	kind.ReasonSenderLimit:     {exit.Quota, hintFull},
	kind.ReasonSenderBytes:     {exit.Quota, hintFull},
}

// explain gives a mailbox error its exit code and hint. Package cmdenv explains quotas and policies.
func explain(err error) error {
	var reason error
	if r, ok := errors.AsType[mailbox.Reason](err); ok {
		reason = r
	} else if r, ok := errors.AsType[kind.Reason](err); ok {
		reason = r
	}
	if remedy, ok := remedies[reason]; ok {
		f := &exit.Failure{Code: remedy.code, Err: err, Hints: []string{remedy.hint}}
		if inner, ok := errors.AsType[*exit.Failure](err); ok {
			f.Hints = append(f.Hints, inner.Hints...)
		}
		return f
	}
	if lacksScope(err) {
		f := cmdenv.Explain(err)
		f.Hints = append(f.Hints, hintScope)
		return f
	}
	return err
}

func lacksScope(err error) bool {
	refused, ok := errors.AsType[*creto.RefusedError](err)
	var why registry.Refusal
	return ok && canon.Unmarshal(refused.Result.Detail, &why) == nil && why.Code == registry.CodeDenied
}
