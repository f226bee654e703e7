//go:build !linux

package timekeeper

import "time"

// kernelReading returns the time of day alone: nothing is known about it here, and a step is not seen.
func kernelReading() Reading {
	now := time.Now().UnixNano()
	return Reading{Wall: now, Mono: now, MaxError: time.Hour, Unsynchronised: true}
}
