package timekeeper

import (
	"time"

	"golang.org/x/sys/unix"
)

// kernelReading asks the kernel for the time of day, for the time since the boot with suspensions, and for what it knows about
// the former. It is as good as unsynchronised where the kernel does not answer.
func kernelReading() Reading {
	r := Reading{Wall: time.Now().UnixNano(), MaxError: time.Hour, Unsynchronised: true}
	var boot unix.Timespec
	if err := unix.ClockGettime(unix.CLOCK_BOOTTIME, &boot); err != nil {
		r.Mono = r.Wall
		return r
	}
	r.Mono = boot.Nano()
	var t unix.Timex
	state, err := unix.Adjtimex(&t)
	if err != nil {
		return r
	}
	r.MaxError = time.Duration(t.Maxerror) * time.Microsecond
	r.Unsynchronised = state == unix.TIME_ERROR || t.Status&unix.STA_UNSYNC != 0
	return r
}
