package accounting

import (
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi"
)

func TestOnlyAThreadsToolCallsSkipTheWait(t *testing.T) {
	for name, c := range map[string]struct {
		body kind.CallSettleBody
		want time.Duration
	}{
		"text":                   {kind.CallSettleBody{Call: 1}, time.Second},
		"tool call":              {kind.CallSettleBody{Call: 1, ToolCalls: []nhi.Digest{{1}}}, time.Second},
		"tool call of a thread":  {kind.CallSettleBody{Call: 1, ToolCalls: []nhi.Digest{{1}}, Conversation: nhi.Digest{2}}, minLinger},
		"unresolved, with tools": {kind.CallSettleBody{Call: 1, ToolCalls: []nhi.Digest{{1}}, Unresolved: true, Reason: "no usage"}, minLinger},
	} {
		t.Run(name, func(t *testing.T) {
			log := slog.New(slog.DiscardHandler)
			spool, err := OpenSpool(t.TempDir(), log)
			if err != nil {
				t.Fatal(err)
			}
			defer spool.Close()
			synctest.Test(t, func(t *testing.T) {
				client := New(Config{LedgerID: nhi.Digest{1}, Tenant: nhi.ID{1}, Spool: spool, Log: log})
				start := time.Now() // of the bubble's fake clock
				client.Settle(Settlement{Caller: Caller{Token: nhi.Digest{1}, Agent: nhi.ID{2}, Account: nhi.ID{3}}, Body: &c.body, Linger: time.Second})
				<-client.batcher.wake
				if got := time.Since(start); got != c.want {
					t.Errorf("sent after %v, want %v", got, c.want)
				}
			})
		})
	}
}
