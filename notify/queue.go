package notify

import (
	"slices"
	"strings"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/outbox"
	meterkind "github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi/canon"
	"github.com/creto-systems/creto/notify/channel"
	"github.com/creto-systems/creto/oversight"
	"github.com/creto-systems/creto/oversight/kind"
)

// The code in this file runs in Apply. Changing its results requires a new feature level.

// TopicThreshold is the topic of quota and budget thresholds. Its data is a meter/kind.Threshold.
const TopicThreshold = "quota.threshold"

// position is the data of a message about an approval request.
type position struct {
	Chain    int    `cbor:"1,keyasint,omitzero"`
	Step     int    `cbor:"2,keyasint,omitzero"`
	Sequence uint64 `cbor:"3,keyasint,omitzero"`
}

// asksForVotes reports whether a topic is useless once its request is decided.
func asksForVotes(topic string) bool {
	return slices.Contains([]string{oversight.TopicRequested, oversight.TopicEscalated, oversight.TopicReminded, oversight.TopicAnswered}, topic)
}

// forRequester reports whether a topic tells the person behind a request of its result.
func forRequester(topic string) bool {
	return topic == oversight.TopicBudgetDecided || topic == oversight.TopicDecidedLate
}

// Notifier queues oversight's notices in the outbox.
type Notifier struct{}

// Tables implements oversight.Notifier.
func (Notifier) Tables() []ledger.Table { return outbox.Tables() }

// Notify implements oversight.Notifier. Webhooks get every notice, and people only those that
// concern them. Slack also gets changes of state, to update its messages.
func (Notifier) Notify(v ledger.View, at int64, n oversight.Notice) ([]ledger.Write, []ledger.Timer) {
	state, isState := kind.ParseState(strings.TrimPrefix(n.Topic, "approval."))
	forPeople := len(n.To) > 0 && (asksForVotes(n.Topic) || n.Topic == oversight.TopicBreakGlass)
	m := outbox.Message{
		Topic: n.Topic, Subject: n.Request, Data: canon.MustMarshal(position{n.Chain, n.Step, n.Sequence}), To: n.To, Until: n.Until,
		Last: isState && state.Final(), Required: len(n.To) > 0 && (n.Topic == oversight.TopicRequested || n.Topic == oversight.TopicEscalated),
	}
	return outbox.Queue(v, at, m, outbox.Routing{Channels: n.Channels, Failover: n.Failover, Accepts: func(channelType string) bool {
		if forRequester(n.Topic) { // the other channels have announced the new state
			return channelType == channel.Email
		}
		return forPeople || channelType == channel.Webhook || channelType == channel.Slack && isState && state != kind.StateClaimed
	}}), nil
}

// NewOutbox returns the outbox for an Oversight that uses Notifier.
func NewOutbox(o *oversight.Oversight) *outbox.Outbox {
	return outbox.New(outbox.Config{
		Announce: func(leaf *ledger.SystemLeaf) (outbox.Message, bool) {
			return outbox.Message{Topic: TopicThreshold, Data: leaf.Body}, leaf.Kind == meterkind.ThresholdReached
		},
		Undeliverable: func(v ledger.View, at int64, m *outbox.Message) ledger.Decision {
			var p position
			if canon.Unmarshal(m.Data, &p) != nil {
				return ledger.Decision{}
			}
			return o.Undeliverable(v, at, m.Subject, p.Chain, p.Step)
		},
		Tables: append(o.Tables(), tableControl), Retired: retireChannel,
		Urgent: func(m *outbox.Message) bool { return asksForVotes(m.Topic) || m.Topic == oversight.TopicBreakGlass },
	})
}
