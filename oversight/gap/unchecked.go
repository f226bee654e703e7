package gap

import (
	"errors"
	"slices"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/canon"
	"github.com/creto-systems/creto/oversight/control"
)

// CallTopic returns the topic under which the log has the control.KindUnchecked event of a tool call.
func CallTopic(call nhi.Digest) ledger.Topic { return ledger.Topic(call[:16]) }

func decodeUnchecked(ev *nhi.Event) (*control.UncheckedBody, error) {
	b := new(control.UncheckedBody)
	if err := canon.Unmarshal(ev.Body, b); err != nil {
		return nil, err
	}
	if b.Person.IsZero() || b.Client != CleanClient(b.Client) || !slices.Equal(ev.Addenda, []nhi.Digest{b.Action.Arguments}) {
		return nil, errors.New("an unchecked call needs a person, a printable client, and its arguments as the only addendum")
	}
	_, err := b.Action.Check()
	return b, err
}

func uncheckedKind() ledger.Kind {
	return ledger.Kind{
		Name: control.KindUnchecked, Since: level.Unobserved, Handler: handler{}, Nodes: true, DiscardRefused: true,
		Check: func(ev *nhi.Event) error {
			_, err := decodeUnchecked(ev)
			return err
		},
		LargeAddendum: func(ev *nhi.Event) (arguments nhi.Digest) {
			if b, err := decodeUnchecked(ev); err == nil {
				arguments = b.Action.Arguments
			}
			return arguments
		},
		Topics: func(ev *nhi.Event, accepted bool) []ledger.Topic {
			if b, err := decodeUnchecked(ev); err == nil && accepted {
				return []ledger.Topic{CallTopic(b.Call)}
			}
			return nil
		},
		Expires: func(ledger.View, ledger.Recorded) bool { return true }, // but see counter.KeepEscapes
		// A kind with this function stays on the nodes until retention prunes it. The control record needs that.
		Pruned: func(ledger.View, *verify.Leaf) []ledger.Write { return nil },
	}
}
