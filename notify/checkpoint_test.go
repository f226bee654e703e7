package notify

import (
	"errors"
	"testing"
	"time"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/ledgertest"
	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/ledger/outbox"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/notify/channel"
)

func newCheckpointLedger(t *testing.T, active uint32) (*ledgertest.Fixture, func(...nhi.ID) ledger.EventResult) {
	box := outbox.New(outbox.Config{})
	f := ledgertest.NewWith(t, ledgertest.Options{Level: active, Kinds: append(box.Kinds(), box.Wrap(CheckpointKinds())...)})
	e := f.Event(f.Authority, outbox.KindSet, &outbox.SetBody{Name: "mail", Type: channel.Email, Config: nhi.Digest{1}})
	e.Event.Addenda = []nhi.Digest{{1}}
	f.Accepted(f.Submit(e)...)
	return f, func(to ...nhi.ID) ledger.EventResult {
		return f.Submit(f.Event(f.Node, channel.KindCheckpointMail, &channel.CheckpointMailBody{To: to}))[0]
	}
}

func TestCheckpointIsQueuedOnceADay(t *testing.T) {
	f, queue := newCheckpointLedger(t, level.MailedHeads)
	first, second := nhi.ID{1}, nhi.ID{2}
	f.Accepted(queue(first))
	f.Want(verify.OutcomeConflict, queue(first))
	f.Accepted(queue(first, second))
	f.Want(verify.OutcomeConflict, queue(second))
	f.Now += int64(24 * time.Hour)
	f.Accepted(queue(first))
	f.Want(verify.OutcomeConflict, queue(first))
}

func TestCheckpointMailNeedsItsLevel(t *testing.T) {
	if _, queue := newCheckpointLedger(t, level.MailedHeads-1); !errors.Is(queue(nhi.ID{1}).Err, ledger.ErrUnknownKind) {
		t.Error("the level before knows the kind")
	}
}
