package message

import (
	"context"
	"fmt"
	"slices"
	"testing"

	"github.com/creto-systems/creto/cli/cmdenv"
	"github.com/creto-systems/creto/cli/exit"
	"github.com/creto-systems/creto/messaging/kind"
	"github.com/creto-systems/creto/sdk/go/mailbox"
)

func TestExplain(t *testing.T) {
	pending := exit.LocalError(fmt.Errorf("%w: %w", mailbox.ErrPending, context.DeadlineExceeded), "repeat it")
	for _, c := range []struct {
		err          error
		code         int
		reason, hint string
	}{
		{pending, exit.Unavailable, "pending", "repeat it"},
		{&mailbox.KeyError{Reason: mailbox.ErrKeyChanged}, exit.Untrusted, "key_changed", hintAccept},
		{kind.ReasonSenderLimit, exit.Quota, "sender_limit", hintFull},
	} {
		got := cmdenv.ViewError(cmdenv.Explain(explain(fmt.Errorf("send: %w", c.err))))
		if got.Code != c.code || got.Reason != c.reason || !slices.Contains(got.Hints, c.hint) {
			t.Errorf("%v: got %+v, want code %d, reason %q and hint %q", c.err, got, c.code, c.reason, c.hint)
		}
	}
}
