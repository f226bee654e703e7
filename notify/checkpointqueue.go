package notify

import (
	"fmt"
	"slices"
	"time"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/ledger/outbox"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/canon"
	"github.com/creto-systems/creto/nhi/registry"
	"github.com/creto-systems/creto/notify/channel"
)

// The code in this file runs in Apply. Changing its results requires a new feature level.

// topicCheckpoint is the topic of the daily checkpoint. Only e-mail gets it. It has no data, because the
// sender takes the newest checkpoint.
const topicCheckpoint = "checkpoint.daily"

// checkpointKey is the key of the checkpointRow in tableWaiting.
var checkpointKey = []byte("head")

// checkpointRow has the people whose mail was queued on one day. Because Apply keeps it, a new leader
// cannot repeat its predecessor's mail.
type checkpointRow struct {
	Day    int64    `cbor:"1,keyasint"` // since 1970, in UTC
	People []nhi.ID `cbor:"2,keyasint,omitempty"`
}

func loadCheckpointRow(v ledger.View, at int64) *checkpointRow {
	day := at / int64(24*time.Hour)
	if row := loadWaiting[checkpointRow](v, checkpointKey); row != nil && row.Day == day {
		return row
	}
	return &checkpointRow{Day: day}
}

func decodeCheckpointMail(ev *nhi.Event) (*channel.CheckpointMailBody, error) {
	b := new(channel.CheckpointMailBody)
	if err := canon.Unmarshal(ev.Body, b); err != nil {
		return nil, fmt.Errorf("decode %s: %w", channel.KindCheckpointMail, err)
	}
	if len(b.To) == 0 || len(b.To) > channel.MaxCheckpointRecipients {
		return nil, fmt.Errorf("a checkpoint mail needs 1 to %d recipients", channel.MaxCheckpointRecipients)
	}
	return b, nil
}

// CheckpointKinds returns the kind that queues the daily checkpoint. Pass it through outbox.Outbox.Wrap.
func CheckpointKinds() []ledger.Kind {
	return []ledger.Kind{{
		Name: channel.KindCheckpointMail, Since: level.MailedHeads, Handler: checkpointHandler{}, Nodes: true,
		Check: func(ev *nhi.Event) error {
			_, err := decodeCheckpointMail(ev)
			return err
		},
	}}
}

type checkpointHandler struct{}

func (checkpointHandler) Name() string           { return "checkpoint" }
func (checkpointHandler) Tables() []ledger.Table { return []ledger.Table{tableWaiting} }

// Expire is never called, because the handler sets no timers.
func (checkpointHandler) Expire(ledger.View, ledger.Timer, ledger.Stamp) ledger.Decision {
	return ledger.Decision{}
}

func (checkpointHandler) Decide(v ledger.View, ev *ledger.Event, at ledger.Stamp) ledger.Decision {
	refuse := func(code verify.OutcomeCode, message string) ledger.Decision {
		return ledger.Decision{Outcome: code, Detail: canon.MustMarshal(outbox.Refusal{Message: message})}
	}
	b, err := decodeCheckpointMail(ev.Event)
	channels := MailChannels(v)
	switch {
	case !ev.SignerSystem || ev.Signer.Role != registry.RoleVoter:
		return refuse(verify.OutcomeUnauthorized, "only a voter of the cluster can queue the checkpoint's mail")
	case err != nil:
		return refuse(verify.OutcomeInvalid, "the body is invalid")
	case len(channels) == 0:
		return refuse(verify.OutcomeConflict, "the tenant has no e-mail channel")
	}
	row := loadCheckpointRow(v, at.Time)
	m := outbox.Message{Topic: topicCheckpoint}
	for _, id := range b.To {
		if !slices.Contains(row.People, id) {
			row.People, m.To = append(row.People, id), append(m.To, id)
		}
	}
	if len(m.To) == 0 {
		return refuse(verify.OutcomeConflict, "today's checkpoint is already queued for these people")
	}
	writes := outbox.Queue(v, at.Time, m, outbox.Routing{Channels: channels, Failover: true})
	return ledger.Decision{Writes: append(writes, putWaiting(checkpointKey, row))}
}
