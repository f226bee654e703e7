package archivecopy

import (
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/creto-systems/creto/ledger/segment"
)

// history is a tenant's chain of segments, from the newest back to the log's first leaf.
type history struct {
	newest    *scanned // nil if no manifest is proved
	segments  int
	events    uint64
	expired   int // parts that retention deleted
	abandoned []string
	problems  []problem
	losses    segment.Losses // in the segments so far
}

// explain adds to errMissing whether an admin has accepted the loss of that object of a segment.
func (h *history) explain(err error, class uint8, from uint64) error {
	if leaf, ok := h.losses.Find(class, from); ok && errors.Is(err, errMissing) {
		return lostError(leaf)
	}
	return err
}

// newestBefore returns the most recently recorded proved segment that ends at or before an index.
func (c *tenantCopy) newestBefore(index uint64) (newest *scanned) {
	for _, s := range c.segments {
		if s.manifestErr == nil && s.To <= index && (newest == nil || s.recorded > newest.recorded) {
			newest = s
		}
	}
	return newest
}

// follow links the scanned segments and collects their problems.
func (c *tenantCopy) follow() *history {
	h := &history{newest: c.newestBefore(^uint64(0))}
	linked := make(map[string]bool)
	var cutoffs [len(segment.Classes)]int64 // of the newer segments
	for s := h.newest; s != nil; {
		linked[s.Name] = true
		h.add(s, &cutoffs)
		if s.From == 0 {
			break
		}
		name := s.Previous
		previous, err := c.segments[name], errMissing
		if previous != nil {
			err = previous.manifestErr
		}
		if err == nil && (previous.To != s.From || previous.tenant != s.tenant) {
			err = errors.New("it belongs to another log")
		}
		if err != nil { // go on behind the gap, to name every problem
			linked[name] = true
			h.problems = append(h.problems, problem{name + segment.ManifestSuffix, h.explain(err, segment.ManifestClass, firstIndex(name))})
			previous = c.newestBefore(min(firstIndex(name), s.From))
		}
		s = previous
	}
	for _, name := range slices.Sorted(maps.Keys(c.segments)) {
		switch s := c.segments[name]; {
		case linked[name]:
		case isLost(h.explain(s.manifestErr, segment.ManifestClass, firstIndex(name))):
			h.problems = append(h.problems, problem{name + segment.ManifestSuffix, h.explain(s.manifestErr, segment.ManifestClass, firstIndex(name))})
		case h.newest != nil && (s.Segment == nil || s.tenant == h.newest.tenant) &&
			(firstIndex(name) < h.newest.To || s.Segment != nil && s.recorded < h.newest.recorded):
			h.abandoned = append(h.abandoned, name)
		case errors.Is(s.manifestErr, errMissing):
			h.problems = append(h.problems, problem{name + segment.ManifestSuffix, fmt.Errorf("%w, or the copy was made during an upload", errMissing)})
		case s.manifestErr != nil:
			h.problems = append(h.problems, problem{name + segment.ManifestSuffix, s.manifestErr})
		default:
			h.problems = append(h.problems, problem{name + segment.ManifestSuffix, errors.New("it belongs to another log")})
		}
	}
	return h
}

// add counts a segment. A part may be absent only if a later record of pruning covers it.
func (h *history) add(s *scanned, cutoffs *[len(segment.Classes)]int64) {
	h.segments++
	h.events += s.events
	h.problems = append(h.problems, s.problems...)
	h.losses = append(h.losses, s.losses...)
	for _, class := range s.absent {
		if s.Last < cutoffs[class] {
			h.expired++
		} else {
			h.problems = append(h.problems, problem{s.PartName(class), h.explain(errMissing, class, s.From)})
		}
	}
	for class, cutoff := range s.cutoffs {
		cutoffs[class] = max(cutoffs[class], cutoff)
	}
}
