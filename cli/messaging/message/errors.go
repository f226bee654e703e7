package message

import (
	"errors"

	"github.com/creto-systems/creto/cli/cmdenv"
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
	mailbox.ErrAltered:    {cmdenv.ExitSignature, hintResend + ", and tell the operator"},
	mailbox.ErrReplayed:   {cmdenv.ExitConsistency, "its keys were already used, so it was discarded; tell the operator"},
	mailbox.ErrOversized:  {cmdenv.ExitMalformed, "ask the sender to split the content"},
	mailbox.ErrNoSession:  {cmdenv.ExitNotFound, "it was encrypted for a store that was lost or replaced; " + hintResend},
	mailbox.ErrKeyChanged: {cmdenv.ExitUntrusted, hintAccept},
	mailbox.ErrStaleKeys:  {cmdenv.ExitUntrusted, "the cluster may have been restored from a backup; " + hintAccept},
	mailbox.ErrUnproved:   {cmdenv.ExitUntrusted, "get the current trust file (`creto ledger trust`) and confirm its fingerprint; if it is current, tell the operator"},
	mailbox.ErrForeignKeys: {cmdenv.ExitRefused, "usually the mailbox is in use on another machine or in another CRETO_MAILBOX_DIR, or its store was lost; " +
		"use that store if it exists. If neither applies, somebody may have the agent's signing key, so replace it. To take over the mailbox, run " +
		"`creto message init --reset` for this agent, which ends all sessions, locks out the other store and makes pending messages unreadable"},
	mailbox.ErrOutdatedStore: {cmdenv.ExitNotFound, hintResend + "; it will use a new session. " +
		"Restoring a store from a backup or a machine snapshot causes this"},
	mailbox.ErrPending:   {cmdenv.ExitUnavailable, "the agent's next send or receive submits it again"},
	mailbox.ErrKeyReused: {cmdenv.ExitRefused, "use a new --idempotency-key, or repeat the first message exactly"},
	mailbox.ErrNoMessage: {cmdenv.ExitNotFound, "check the id and --agent, and run `creto message receive` first if the message is pending; a store knows the messages that it has sent or received in the last 90 days"},
	mailbox.ErrContent:   {cmdenv.ExitLocal, "pass the exact bytes of the message on stdin, as `creto message receive --out DIR` saves them"},
	mailbox.ErrBusy:      {cmdenv.ExitUnavailable, "retry, or raise --timeout"},
	mailbox.ErrStore:     {cmdenv.ExitLocal, "restore the agent's .mailbox-key file, or delete the store's directory and run `creto message init --reset`"},

	kind.ReasonSigner:          {cmdenv.ExitRefused, "pass --agent NAME"},
	kind.ReasonNoKeys:          {cmdenv.ExitRefused, "run `creto message init` for the sender"},
	kind.ReasonNoMailbox:       {cmdenv.ExitNotFound, "run `creto message init --agent RECIPIENT` on the recipient's machine; the operator can see with `creto agent list` whether it is revoked"},
	kind.ReasonSelf:            {cmdenv.ExitLocal, "name another agent with --to"},
	kind.ReasonKeysReplaced:    {cmdenv.ExitRefused, hintRetry},
	kind.ReasonTooManyPrekeys:  {cmdenv.ExitRefused, "run `creto message init` again"},
	kind.ReasonNoPrekey:        {cmdenv.ExitRefused, "retry after the recipient has run `creto message init` or `creto message receive`, which publish new prekeys"},
	kind.ReasonTooManySessions: {cmdenv.ExitQuota, hintFull},
	kind.ReasonSessionEnded:    {cmdenv.ExitRefused, hintRetry},
	kind.ReasonHandshake:       {cmdenv.ExitRefused, hintRetry},
	kind.ReasonSequence:        {cmdenv.ExitRefused, "a copy of the store is in use; delete the copy, then send the message again"},
	kind.ReasonTooLarge:        {cmdenv.ExitLocal, "split the content, or send a reference to it"},
	kind.ReasonTTL:             {cmdenv.ExitLocal, "pass a --ttl from 1s to 7d"},
	kind.ReasonMailboxFull:     {cmdenv.ExitQuota, hintFull},
	kind.ReasonMailboxBytes:    {cmdenv.ExitQuota, hintFull},
	kind.ReasonSenderLimit:     {cmdenv.ExitQuota, hintFull},
	kind.ReasonSenderBytes:     {cmdenv.ExitQuota, hintFull},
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
		f := &cmdenv.Failure{Code: remedy.code, Err: err, Hints: []string{remedy.hint}}
		if inner, ok := errors.AsType[*cmdenv.Failure](err); ok {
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
