package lostevents

import (
	"context"
	"slices"
	"time"

	"github.com/creto-systems/creto/ledger/segment"
)

// strays returns the segments with events after the backup that follow did not finish, in order.
func (h *history) strays(ctx context.Context) (strays []*segment.Manifest, _ error) {
	for _, name := range h.unread {
		m, err := h.manifest(ctx, name)
		if err != nil {
			return nil, err
		}
		if m != nil && m.Last >= h.cutoff { // or else a restore before the backup abandoned it
			strays = append(strays, m)
		}
	}
	return strays, nil
}

// visitStray visits the events of a segment that are later than the backup, if a trust file verifies it.
func (h *history) visitStray(ctx context.Context, m *segment.Manifest, visit func(*segment.Event)) error {
	if h.verify(m) != nil {
		return nil // explain counts it
	}
	events, err := h.events(ctx, m)
	for i := range events {
		if events[i].Leaf.Time > h.cutoff {
			visit(&events[i])
		}
	}
	return err
}

// branchTo returns a history that leads from h's position to a segment, or nil if a verified segment
// on the way is missing, or the branch has left the log before that position.
func (h *history) branchTo(ctx context.Context, m *segment.Manifest) (*history, error) {
	branch := &history{store: h.store, trusts: h.trusts, tenant: h.tenant, cutoff: h.cutoff, branch: true, size: h.size, root: h.root}
	for m != nil && h.verify(m) == nil {
		branch.names = append(branch.names, m.Name)
		if m.From <= h.size {
			if root, err := m.RootAt(h.size); err != nil || root != h.root {
				return nil, nil //nolint:nilerr // it is of another branch
			}
			return branch, nil
		}
		if _, to := segment.RangeOf(m.Previous); to != m.From || !slices.Contains(h.names, m.Previous) {
			return nil, nil
		}
		var err error
		if m, err = h.manifest(ctx, m.Previous); err != nil {
			return nil, err
		}
	}
	return nil, nil
}

// tips returns the segments that no other one continues.
func tips(segments []*segment.Manifest) []*segment.Manifest {
	continued := make(map[string]bool)
	for _, m := range segments {
		continued[m.Previous] = true
	}
	return slices.DeleteFunc(slices.Clone(segments), func(m *segment.Manifest) bool { return continued[m.Name] })
}

// explain reports the strays that are on no branch.
func (h *history) explain(unlinked []*segment.Manifest) {
	var last int64
	for _, m := range unlinked {
		if m.From > h.size && !slices.Contains(h.names, m.Previous) {
			h.problem("segment %s is missing", m.Previous)
		}
		last = max(last, m.Last)
	}
	if len(unlinked) > 0 {
		h.problem("segments that could not be linked to this backup: %d, with events through %s. "+
			"They follow a missing or damaged object, or are from another restore or from after a rollback. If they cannot be verified, "+
			"restore again with the newest recovery file or trust file. Otherwise have senders replay their usage",
			len(unlinked), time.Unix(0, last).UTC().Format(time.RFC3339))
	}
}
