package oversight

import (
	"fmt"

	"github.com/creto-systems/creto/access/people"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/rows"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/canon"
	"github.com/creto-systems/creto/oversight/kind"
)

// Comment is a question or an answer on a request. Its text is an addendum of the event at Index.
type Comment struct {
	Index  uint64     `cbor:"1,keyasint"`
	Time   int64      `cbor:"2,keyasint"`
	Author nhi.ID     `cbor:"3,keyasint"`
	Text   nhi.Digest `cbor:"4,keyasint"`
}

// Comments returns the comments on a request, oldest first.
func Comments(v ledger.View, request uint64) (comments []Comment) {
	v.Scan(TableComment, requestKey(request), nil, false, func(key, value []byte) bool {
		comments = append(comments, *rows.Decode[Comment](TableComment, key, value))
		return true
	})
	return comments
}

// decideComment adds to a pending request's thread. Deadlines keep running.
func (o *Oversight) decideComment(v ledger.View, by *people.Actor, b *kind.CommentBody, at int64) ledger.Decision {
	r, ok := load(v, b.Request)
	if !ok {
		return noRequest()
	}
	r.settle(v, at)
	switch {
	case by.ID != r.Agent && (!by.IsHuman() || !r.asks(v, by.ID)):
		return refuse(verify.OutcomeUnauthorized, kind.Refusal{Reason: kind.ReasonNotEligible, Hint: "only the requester and the current approvers can comment"})
	case r.status.State != kind.StatePending:
		return r.over()
	case r.status.Comments >= kind.MaxComments:
		return refuse(verify.OutcomeLimit, kind.Refusal{Reason: kind.ReasonTooMany, Hint: fmt.Sprintf("a request can have at most %d comments", kind.MaxComments)})
	}
	c := Comment{Index: v.NextIndex(), Time: at, Author: by.ID, Text: b.Text}
	r.writes = append(r.writes, ledger.Write{Table: TableComment, Key: append(requestKey(r.id), requestKey(c.Index)...), Value: canon.MustMarshal(c)})
	r.status.Comments++
	if by.ID == r.Agent {
		r.status.Revision, r.status.Revised = kind.NextRevision(r.status.Revision, b.Text), c.Index
		r.voidVotes(v)
		r.settle(v, at) // a chain that was waiting for others may have lost its quorum
		r.notify(Notice{Topic: TopicAnswered, Sequence: c.Index, To: r.audience(r.asked()), Channels: r.channels(), Failover: true})
	} else {
		r.notify(Notice{Topic: TopicQuestion, Sequence: c.Index, Channels: r.channels()})
	}
	return o.accept(v, r, at, kind.Voted{Request: r.id, Counted: true, State: r.status.State})
}
