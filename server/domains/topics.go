package domains

import (
	"github.com/creto-systems/creto/ledger"
	meterkind "github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/oversight/kind"
)

// SessionTopic returns the topic that a session's model calls and approval requests share.
func SessionTopic(session string) ledger.Topic { return digestTopic(kind.CallDigest(session)) }

func digestTopic(d nhi.Digest) ledger.Topic { return ledger.Topic(d[:16]) }

// withTopics indexes calls and requests by session, and a person's acts by the person and by the
// identity that they are about.
func withTopics(kinds []ledger.Kind) []ledger.Kind {
	topics := map[string]func(*nhi.Event, bool) []ledger.Topic{meterkind.CallReserve: callTopics, kind.Request: requestTopics}
	for _, body := range kind.NewBodies() {
		topics[body.Kind()] = actTopics
	}
	for i := range kinds {
		if f := topics[kinds[i].Name]; f != nil {
			kinds[i].Topics = f
		}
	}
	return kinds
}

func callTopics(ev *nhi.Event, accepted bool) []ledger.Topic {
	if accepted {
		return []ledger.Topic{SessionTopic(meterkind.AcceptedCallSession(ev.Body))}
	}
	if b, err := meterkind.DecodeCallReserveBody(ev.Body); err == nil {
		return []ledger.Topic{SessionTopic(b.Session)}
	}
	return nil
}

func requestTopics(ev *nhi.Event, _ bool) []ledger.Topic {
	if b, err := kind.DecodeRequestBody(ev.Body); err == nil {
		return []ledger.Topic{digestTopic(b.Conversation)}
	}
	return nil
}

// actTopics ignores refused events, which do not prove who acted. Neither does an actor without an
// assurance, which any signer can write.
func actTopics(ev *nhi.Event, accepted bool) (topics []ledger.Topic) {
	body, err := kind.DecodeBody(ev.Kind, ev.Body)
	if !accepted || err != nil {
		return nil
	}
	if act, ok := body.(kind.Act); ok && act.Actor().Assurance != 0 {
		topics = append(topics, ledger.Topic(act.Actor().Human))
	}
	switch b := body.(type) {
	case *kind.StopBody:
		topics = append(topics, ledger.Topic(b.Agent))
	case *kind.StandingBody:
		topics = append(topics, ledger.Topic(b.Agent))
	case *kind.SessionBody:
		topics = append(topics, ledger.Topic(b.Human))
	case *kind.JoinBody:
		topics = append(topics, ledger.Topic(b.Human), ledger.Topic(b.Other))
	case *kind.BudgetRequestBody:
		topics = append(topics, ledger.Topic(b.Human))
	case *kind.EnrollBody:
		topics = append(topics, ledger.Topic(b.Human))
	}
	return topics
}
