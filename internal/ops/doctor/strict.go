package doctor

import (
	"strconv"

	"google.golang.org/grpc/metadata"
)

// FoundingLevelHeader is the gRPC header of a status or a tenant that has the feature level at which
// the cluster was created.
const FoundingLevelHeader = "creto-founding-level"

// FoundingLevel returns the level in a response's header. An older node sends none, so the active
// level, which is never lower, takes its place.
func FoundingLevel(header metadata.MD, active uint32) uint32 {
	for _, text := range header.Get(FoundingLevelHeader) {
		if n, err := strconv.ParseUint(text, 10, 32); err == nil {
			return uint32(n)
		}
	}
	return active
}

// learnFoundingLevel keeps the lowest known level, because older nodes only give an upper bound.
func (r *Report) learnFoundingLevel(level uint32) {
	if level != 0 && (r.foundingLevel == 0 || level < r.foundingLevel) {
		r.foundingLevel = level
	}
}

// addedIn marks the warnings that an upgrade alone can cause, with the feature level of the release
// that added them.
func (c check) addedIn(level uint32) check {
	c.base.since = level
	return c
}

// CountNewerWarnings returns the number of warnings that are newer than the cluster. --strict ignores
// them, so that an upgrade does not fail the scheduled check of an unchanged cluster.
func (r *Report) CountNewerWarnings() (n int) {
	for _, f := range r.Findings {
		if f.Level == Warning && r.foundingLevel != 0 && f.since > r.foundingLevel {
			n++
		}
	}
	return n
}
