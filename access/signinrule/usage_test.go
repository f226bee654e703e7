package signinrule

import (
	"context"
	"slices"
	"testing"

	"google.golang.org/grpc"

	"github.com/creto-systems/creto/access/kind"
	"github.com/creto-systems/creto/nhi"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// history answers ListEvents.
type history struct {
	grpc.ClientConnInterface
	events []*cretov1.EventView
}

func (h *history) Invoke(_ context.Context, _ string, _, reply any, _ ...grpc.CallOption) error {
	reply.(*cretov1.ListEventsResponse).Events = h.events
	return nil
}

func (h *history) add(t *testing.T, byConsole bool, rules ...kind.Rule) {
	body, err := kind.Encode(&kind.RulesBody{Rules: rules})
	if err != nil {
		t.Fatal(err)
	}
	event := &nhi.Event{V: 1, LedgerID: nhi.Digest{1}, Tenant: nhi.ID{1}, Agent: nhi.ID{1}, ID: [16]byte{1}, Kind: kind.Rules, Body: body, ClientTime: 1}
	if byConsole {
		event.Gateway = &nhi.Gateway{Token: nhi.Digest{1}, Intent: nhi.Digest{1}}
	}
	payload, err := event.Encode()
	if err != nil {
		t.Fatal(err)
	}
	h.events = append(h.events, &cretov1.EventView{Payload: payload})
}

func TestUsageStaysInRulesThatAnAdminWrote(t *testing.T) {
	old := func(group string, account byte) kind.Rule {
		return New(group, nhi.ID{account}, OldMCPScope(), true)
	}
	written, console, restored, widened := old("written", 1), old("console", 2), old("restored", 3), old("widened", 4)
	h := new(history)
	h.add(t, false, written)
	h.add(t, true, written, console, restored, widened)
	widened = New("widened", widened.Account, append(OldMCPScope(), "sandbox.create"), true)
	h.add(t, false, written, console, New("restored", restored.Account, nil, true), widened)
	h.add(t, false, written, console, restored, widened)

	fromConsole, err := UsageFromConsole(t.Context(), h, nhi.ID{1})
	if err != nil {
		t.Fatal(err)
	}
	got, changed := WithoutUsage(&kind.RulesBody{Rules: []kind.Rule{written, console, restored, widened}}, func(id nhi.ID) bool { return fromConsole[id] })
	for _, r := range got.Rules {
		if slices.Contains(r.Actions, "usage") == (r.Group == "console") || !Supervised(&r) || changed != 1 {
			t.Errorf("%s: got %q and %d changes, want only the console's rule without usage", r.Group, r.Actions, changed)
		}
	}
}
