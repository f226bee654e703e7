package domains

import (
	"slices"
	"testing"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/ledger/verify"
	message "github.com/creto-systems/creto/messaging/kind"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi"
)

func TestMessagesDrawOnMoneyBudgets(t *testing.T) {
	s := newShop(t, level.Messaging)
	s.publish("list", "USD", `{"id":"count","meter":"messages","tiers":[{"price":"0.01"}]}`)
	s.budget(s.team, usd, 5*cent)
	keys := message.KeysBody{Generation: 1, Signed: message.Prekey{KEM: make([]byte, 1184)}}
	s.Accepted(s.do(message.Keys, keys))
	published := s.Accepted(s.Submit(s.Event(s.ada, message.Keys, keys))...)
	body := message.SendBody{To: s.ada.ID, Size: 2000, TTL: 60}
	body.Session = s.Accepted(s.do(message.Open, message.OpenBody{To: s.ada.ID, Keys: published.Index})).Index
	send := func() ledger.EventResult {
		body.Sequence++
		e := s.Under(s.link, s.bot, message.Send, s.team, body)
		e.Event.Addenda = []nhi.Digest{{1}}
		return s.submit(e)
	}

	if got := kind.ReadUsageDetail(message.Send, s.Accepted(send()).Detail).Unpriced; !slices.Equal(got, []string{message.MeterBytes}) {
		t.Errorf("got unpriced meters %q, want message_bytes", got)
	}
	s.wantMoney(usd, cent, 0)

	s.publish("list", "USD", `{"id":"count","meter":"messages","tiers":[{"price":"0.01"}]},
		{"id":"bytes","meter":"message_bytes","unit":"B","tiers":[{"price":"0.01","per":"1000"}]}`)
	s.Accepted(send())
	if r := send(); r.Outcome != verify.OutcomeQuotaExhausted {
		t.Errorf("over the budget: got %s", r.Outcome)
	}
	s.wantMoney(usd, 4*cent, 0)
}
