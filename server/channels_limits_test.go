package server

import (
	"strings"
	"testing"

	"github.com/creto-systems/creto/ledger/outbox"
	"github.com/creto-systems/creto/notify/channel"
	"github.com/creto-systems/creto/oversight/kind"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	"github.com/creto-systems/creto/test/lane"
)

// listedHealth returns the status and error that `creto channel list` shows for the first channel.
func (c *channelTest) listedHealth() string {
	resp, err := c.leader().channels.ListChannels(c.t.Context(), &cretov1.ListChannelsRequest{Tenant: c.Tenant[:]})
	if err != nil {
		c.t.Fatal(err)
	}
	status, problem := channel.Health(resp.GetChannels()[0])
	return status + ": " + problem
}

func TestWebhookIsDelayedThenDisabled(t *testing.T) {
	lane.Integration(t)
	c := newChannelTest(t, 1, kind.AssuranceSlack, "hook")
	r := c.addWebhook("hook", 429, 204, 410)
	id := c.ask()
	c.drain()
	if step, hooks, status := c.request(id).Chains[0].Step, r.received(), c.status("hook"); step != 0 || len(hooks) != 2 || status.LimitedUntil == 0 {
		t.Errorf("got step %d, %d webhooks and %+v, want the first step and a retry after a rate limit", step, len(hooks), status)
	}
	c.ask()
	c.ask()
	c.drain()
	if got, hooks := c.listedHealth(), r.received(); !strings.HasPrefix(got, "disabled: disabled since") || len(hooks) != 3 {
		t.Errorf("got %q and %d webhooks, want a disabled channel and none after the 410", got, len(hooks))
	}
	c.byAuthority(outbox.KindTest, encodeFunc(func() ([]byte, error) { return outbox.Encode(&outbox.TestBody{Name: "hook"}) }))
	if c.drain(); c.listedHealth() != "ok: " {
		t.Errorf("got %q after a successful test, want ok and no error", c.listedHealth())
	}
}
