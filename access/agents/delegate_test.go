package agents

import (
	"slices"
	"strings"
	"testing"

	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/registry"
)

func TestMessagingScopes(t *testing.T) {
	const receive = "mailbox.keys message.ack message.close message.prekeys"
	const send = "mailbox.keys message.ack message.close message.open message.prekeys message.send"
	for asked, want := range map[string]string{
		"message.send":       send,
		"message.ack":        receive,
		"message.send,usage": send + " usage",
		"message.*":          "mailbox.keys message.*",
		"usage":              "usage",
		// An application's own operation.
		"message.post": "approval.cancel approval.claim approval.comment approval.report approval.request message.post",
	} {
		scopes := new(issuer).scopesFor(nhi.ID{1}, []registry.Scope{{Actions: strings.Split(asked, ",")}})
		var actions []string
		for _, s := range scopes {
			actions = append(actions, s.Actions...)
		}
		if slices.Sort(actions); strings.Join(actions, " ") != want {
			t.Errorf("%s: got %q, want %q", asked, actions, want)
		}
		if renewed := new(issuer).scopesFor(nhi.ID{1}, scopes); !sameScopes(renewed, scopes) {
			t.Errorf("%s: renewal changed %v to %v", asked, scopes, renewed)
		}
	}
	if slices.ContainsFunc(tokenActions(new(Profile)), isMessaging) {
		t.Error("tokens can sign messaging events")
	}
}
