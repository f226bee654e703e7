package audit

import "time"

// A pace rests after each stint of work, for up to mostRest times as long as the stint has computed.
const (
	stint    = 20 * time.Millisecond // several of a scheduler's slices: whoever has just slept gets the first at once, however full the machine is
	mostRest = 49
)

// pace decides how much of one processor the audit takes: all of it where processors are free, a fiftieth where they are not. It learns
// that from its own work: how long that took beside how long it was computing. The zero value takes a fiftieth.
type pace struct {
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
	times := mostRest - p.less
	if p.wall > p.cpu*3/2 { // it waited for a processor, or for the disk
		times = min(mostRest, 4*times+3)
	} else {
		times = times * 2 / 3
	}
	rest := time.Duration(times) * p.cpu
	*p = pace{less: mostRest - times}
	return rest
}
