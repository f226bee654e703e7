package notify

import (
	"time"

	"github.com/creto-systems/creto/ledger/outbox"
	"github.com/creto-systems/creto/notify/channel"
)

// lastError says why a channel is disabled or paused, or else returns its last error.
func lastError(name string, s outbox.Status, now time.Time) string {
	switch until := time.Unix(0, s.LimitedUntil); {
	case s.Disabled != 0:
		return "disabled since " + time.Unix(0, s.Disabled).UTC().Format(time.RFC3339) +
			" because the receiver answered 410 Gone; fix it and run `creto channel test " + name + "`, or add the channel again with --replace"
	case now.Before(until):
		return "rate limited until " + until.UTC().Format(time.RFC3339) + ": " + s.LastError
	}
	return s.LastError
}

// channelStatus returns a channel's status. Results from before it was last configured do not count.
func channelStatus(c outbox.Channel, s outbox.Status, configured int64, now time.Time) string {
	failedLast := s.LastFailure > configured && s.LastFailure >= s.LastDelivery
	switch {
	case s.Disabled != 0:
		return channel.StatusDisabled
	case c.ConnectionError != "":
		return channel.StatusFailing
	case now.UnixNano() < s.LimitedUntil:
		return channel.StatusRateLimited
	case failedLast && s.LastFailure > s.LimitedUntil:
		return channel.StatusFailing
	case failedLast && s.Backlog > 0: // the limit has ended, but the next attempt has no result yet
		return channel.StatusRateLimited
	case s.LastDelivery > configured:
		return channel.StatusOK
	}
	return channel.StatusUnused
}
