package doctor

import (
	"fmt"
	"testing"

	"github.com/creto-systems/creto/notify/channel"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

func TestCheckNotifications(t *testing.T) {
	chat := func(status string) []*cretov1.Channel {
		return []*cretov1.Channel{{Name: "chat", Status: status, LastError: "no\x1b"}}
	}
	chains := []*cretov1.Chain{{Name: "pay", Channels: []string{"chat"}}}
	const healthy = "ok: no channel is failing or disabled"
	for _, c := range []struct {
		in   Notifications
		want string
	}{
		{Notifications{}, ""},
		{Notifications{Channels: chat(channel.StatusOK), Chains: chains}, healthy},
		{Notifications{Channels: chat(channel.StatusUnused), Chains: chains}, healthy},
		{Notifications{Channels: chat(channel.StatusRateLimited), Chains: chains}, healthy},
		{Notifications{Channels: chat(channel.StatusFailing), Chains: chains}, `warning: channel chat is failing: "no\x1b"`},
		{Notifications{Channels: chat(channel.StatusDisabled), Chains: nil}, `warning: channel chat is disabled: "no\x1b"`},
		{Notifications{Channels: nil, Chains: chains}, `warning: chain "pay" names channel "chat", which does not exist`},
	} {
		r, got := new(Report), ""
		r.CheckNotifications(c.in)
		for _, f := range r.Findings {
			got += fmt.Sprintf("%s: %s", f.Level, f.Message)
		}
		if got != c.want {
			t.Errorf("got %q, want %q", got, c.want)
		}
	}
}
