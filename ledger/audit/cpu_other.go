//go:build !linux

package audit

import "time"

// threadTime is not known here.
func threadTime() (time.Duration, bool) { return 0, false }

func machineTicks() ticks { return ticks{} }
