package creto

import (
	"encoding/json"
	"errors"
	"testing"

	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/oversight/kind"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// erasableAnswer is an honest answer about a request with erasable arguments.
func (a *asked) erasableAnswer(t *testing.T, arguments string) *answer {
	addendum := nhi.Addendum{Salt: [16]byte{1}, Data: []byte(arguments)}
	digest := nhi.AddendumDigest(addendum)
	a.body.Action.Parameters, a.body.Action.Arguments, a.event.Addenda = []byte("{}"), digest, []nhi.Digest{digest}
	an := a.answer(t)
	an.approval.Parameters, an.approval.ArgumentsDigest = nil, digest[:]
	an.detail = &cretov1.ApprovalDetail{
		Action: &cretov1.ApprovalAction{Parameters: arguments, Erasable: true}, ArgumentsSalt: addendum.Salt[:], PolicyIndex: 1,
	}
	return an
}

func TestCheckApprovalChecksArguments(t *testing.T) {
	const arguments = `{"command":"git push --force","timeout":1.50}`
	a := newAsked(t)
	human, l := a.voter(t)
	honest := a.erasableAnswer(t, arguments)
	l.answer = honest
	if q, err := human.CheckApproval(t.Context(), askedAt); err != nil || string(q.Arguments) != arguments || q.ArgumentsErased() {
		t.Fatalf("got %+v, %v, want the arguments %s", q, err, arguments)
	}
	other := a.erasableAnswer(t, `{"command":"ls"}`)
	repeated := a.erasableAnswer(t, `{"command":"rm -r /","command":"ls"}`)
	for name, change := range map[string]func(*answer){
		"other arguments":            func(a *answer) { a.detail.Action.Parameters = `{"command":"ls"}` },
		"no arguments":               func(a *answer) { a.detail.Action.Parameters = "" },
		"another salt":               func(a *answer) { a.detail.ArgumentsSalt[0]++ },
		"shown as plain":             func(a *answer) { a.approval.Parameters, a.approval.ArgumentsDigest = []byte("{}"), nil },
		"plain parameters too":       func(a *answer) { a.approval.Parameters = []byte(`{"command":"ls"}`) },
		"erased, but others shown":   func(a *answer) { a.detail.ArgumentsErased, a.detail.Action.Parameters = true, "{}" },
		"arguments and their digest": func(a *answer) { a.detail, a.approval.ArgumentsDigest = other.detail, other.approval.ArgumentsDigest },
		"a repeated name":            func(a *answer) { *a = *repeated },
	} {
		l.answer = honest.clone()
		change(l.answer)
		_, err := human.CheckApproval(t.Context(), askedAt)
		if e, ok := errors.AsType[*MismatchError](err); !ok || e.Field != "parameters" {
			t.Errorf("%s: got %v, want a mismatch of the parameters", name, err)
		}
	}
}

func TestErasedArgumentsCanOnlyBeDenied(t *testing.T) {
	a := newAsked(t)
	human, l := a.voter(t)
	l.answer = a.erasableAnswer(t, `{"command":"ls"}`)
	l.answer.detail.ArgumentsErased, l.answer.detail.Action.Parameters, l.answer.detail.ArgumentsSalt = true, "", nil
	q, err := human.CheckApproval(t.Context(), askedAt)
	if err != nil || !q.ArgumentsErased() {
		t.Fatalf("got %+v, %v, want a question with erased arguments", q, err)
	}
	for _, choice := range []kind.Choice{kind.Approve, kind.BreakGlass, kind.Edit} {
		if _, err := human.Decide(t.Context(), Decision{Choice: choice, Reason: "why"}, q); !errors.Is(err, ErrArgumentsErased) {
			t.Fatalf("%s: got %v, want %v", choice, err, ErrArgumentsErased)
		}
	}
	if _, err := human.Decide(t.Context(), Decision{Choice: kind.Deny}, q); len(l.submitted) != 1 {
		t.Errorf("got %v and no event, want a denial", err)
	}
}

func TestSuggestedArgumentsAreAnAddendum(t *testing.T) {
	a := newAsked(t)
	human, l := a.voter(t)
	l.answer = a.erasableAnswer(t, `{"n":1}`)
	q, err := human.CheckApproval(t.Context(), askedAt)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := human.Decide(t.Context(), Decision{Choice: kind.Edit, Parameters: map[string]int{"n": 1}}, q); err == nil || len(l.submitted) > 0 {
		t.Fatalf("unchanged suggestion: got %v, want it refused before it is sent", err)
	}
	_, err = human.Decide(t.Context(), Decision{Choice: kind.Edit, Reason: "less", Parameters: json.RawMessage(`{"n": 0.50, "a": "<"}`)}, q)
	if len(l.submitted) == 0 {
		t.Fatalf("no decision reached the node: %v", err)
	}
	envelope := (<-l.submitted).GetEnvelopes()[0]
	event, err := nhi.DecodeEvent(envelope.GetPayloads()[0])
	if err != nil {
		t.Fatal(err)
	}
	decoded, err := kind.DecodeBody(kind.Decide, event.Body)
	if err != nil {
		t.Fatal(err)
	}
	texts := map[nhi.Digest]string{}
	for _, item := range envelope.GetAddenda()[0].GetItems() {
		texts[nhi.AddendumDigest(nhi.Addendum{Salt: [16]byte(item.GetSalt()), Data: item.GetData()})] = string(item.GetData())
	}
	if b := decoded.(*kind.DecideBody); b.Parameters != nil || texts[b.Arguments] != `{"a":"<","n":0.50}` || texts[b.Reason] != "less" {
		t.Errorf("got the body %+v and the addenda %q, want the suggestion and the reason as addenda", b, texts)
	}
}
