// Package retryid links the reservations of one model call. A gateway can ask several times before it
// forwards or refuses a call, and the log has an event for each attempt. The event ID of a retry derives
// from that of the refused attempt, so that readers can count calls instead of attempts.
package retryid

import (
	"crypto/sha256"
	"slices"
)

// timeBytes is the length of the time that starts an ID. IDs that ascend are cheaper to store.
const timeBytes = 6

// Next returns the event ID of the reservation that follows a refused one.
func Next(refused [16]byte) [16]byte {
	sum := sha256.Sum256(slices.Concat([]byte("creto/reservation-retry/v1\x00"), refused[:]))
	return [16]byte(slices.Concat(refused[:timeBytes], sum[:]))
}
