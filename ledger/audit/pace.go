package audit

import "time"

// A pace rests after each stint of work, for up to mostRest times as long as the stint has computed.
const (
	stint    = 20 * time.Millisecond // several of a scheduler's slices: whoever has just slept gets the first at once, however full the machine is
	mostRest = 49
)

// ticks is the time of all processors of the machine since it started, and how much of it nobody wanted; zero where that is not known.
type ticks struct{ all, idle uint64 }

// tick is the unit of ticks: USER_HZ is 100 on Linux.
const tick = 10 * time.Millisecond

// pace decides how much of one processor the audit takes: all of it while other work leaves a third of
// the machine free, and down to a fiftieth while it does not. It begins with a fiftieth.
type pace struct {
	machine   func() ticks
	before    ticks         // at the end of the last stint
	less      int           // how far below mostRest
	wall, cpu time.Duration // of the stint under way
}

// rest returns for how long to rest after a chunk that took wall and computed for cpu; known is false where that cannot be asked.
func (p *pace) rest(wall, cpu time.Duration, known bool) time.Duration {
	if !known {
		return mostRest * wall
	}
	p.wall, p.cpu = p.wall+wall, p.cpu+cpu
	if p.cpu < stint {
		return 0
	}
	now, times := p.machine(), mostRest-p.less
	// The audit's own time is free too: one processor is half of a small machine. It counts only up
	// to the idle time, because on a full machine the audit has taken it from other work.
	idle := now.idle - p.before.idle
	full := 3*(idle+min(idle, uint64(p.cpu/tick))) < now.all-p.before.all
	if held := p.wall > 4*p.cpu; full || held { // held back on an idle machine: by a container's limit, or by the disk
		times = min(mostRest, 2*times+1)
	} else {
		times /= 2
	}
	rest := time.Duration(times) * p.cpu
	*p = pace{machine: p.machine, before: now, less: mostRest - times}
	return rest
}
