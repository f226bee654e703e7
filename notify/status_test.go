package notify

import (
	"testing"
	"time"

	"github.com/creto-systems/creto/ledger/outbox"
)

func TestListShowsRateLimitWhileItLasts(t *testing.T) {
	status := outbox.Status{LastError: "429", LimitedUntil: int64(time.Minute)}
	for now, want := range map[int64]string{59: "rate limited until 1970-01-01T00:01:00Z: 429", 60: "429"} {
		if got := lastError("chat", status, time.Unix(now, 0)); got != want {
			t.Errorf("at %d s: got %q, want %q", now, got, want)
		}
	}
}

func TestChannelStatus(t *testing.T) {
	const configured, now = 10, 50
	for s, want := range map[outbox.Status]string{
		{}:                                                    "unused",
		{LastFailure: 5, LastDelivery: 4}:                     "unused",
		{LastDelivery: 20}:                                    "ok",
		{LastFailure: 20, LastDelivery: 30}:                   "ok",
		{LastFailure: 30, LastDelivery: 20}:                   "failing",
		{LastFailure: 30, LastDelivery: 30}:                   "failing",
		{LastFailure: 30, LimitedUntil: 25}:                   "failing",
		{LastFailure: 30, LimitedUntil: 60}:                   "rate_limited",
		{LastFailure: 30, LimitedUntil: 40, Backlog: 1}:       "rate_limited",
		{LastFailure: 30, LimitedUntil: 40, LastDelivery: 20}: "ok",
		{LastFailure: 30, Disabled: 30}:                       "disabled",
	} {
		if got := channelStatus(outbox.Channel{}, s, configured, time.Unix(0, now)); got != want {
			t.Errorf("%+v: got %s, want %s", s, got, want)
		}
	}
	if got := channelStatus(outbox.Channel{ConnectionError: "down"}, outbox.Status{LastDelivery: 20}, configured, time.Unix(0, now)); got != "failing" {
		t.Errorf("without a connection: got %s, want failing", got)
	}
}
