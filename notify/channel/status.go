package channel

import cretov1 "github.com/creto-systems/creto/proto/creto/v1"

// The statuses of a channel.
const (
	StatusOK          = "ok"           // the last attempt succeeded
	StatusUnused      = "unused"       // nothing was delivered or failed since the channel was configured
	StatusRateLimited = "rate_limited" // the provider delays messages
	StatusFailing     = "failing"      // the last attempt failed, or the channel cannot work
	StatusDisabled    = "disabled"     // only tests are sent
)

// Health returns a channel's status and, unless that is ok or unused, its current error. For an older
// node, which reports no status, it compares the last delivery with the last failure.
func Health(c *cretov1.Channel) (status, problem string) {
	switch status = c.GetStatus(); {
	case status != "":
	case c.GetLastError() != "" && c.GetLastFailureNs() >= c.GetLastDeliveryNs():
		status = StatusFailing
	case c.GetLastDeliveryNs() != 0:
		status = StatusOK
	default:
		status = StatusUnused
	}
	if status == StatusOK || status == StatusUnused {
		return status, ""
	}
	return status, c.GetLastError()
}
