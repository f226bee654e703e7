package lostevents

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"strings"
	"time"

	"github.com/creto-systems/creto/internal/bucket"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/segment"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/nhi"
)

// maxProblems limits the problems that are listed for a tenant.
const maxProblems = 20

// listSegments returns each tenant's segments that have any object, in the order of their names.
func listSegments(ctx context.Context, store bucket.Bucket) (map[nhi.ID][]string, error) {
	objects, err := store.List(ctx, "")
	if err != nil {
		return nil, err
	}
	segments := make(map[nhi.ID][]string)
	for _, o := range objects {
		dir, file, _ := strings.Cut(o.Name, "/")
		name, _, _ := strings.Cut(file, ".")
		if tenant, err := nhi.ParseID(dir); err == nil && segment.NamePattern.MatchString(name) {
			segments[tenant] = append(segments[tenant], name)
		}
	}
	for tenant, names := range segments {
		segments[tenant] = slices.Compact(names)
	}
	return segments, nil
}

// history follows a tenant's log from the backup's head through the archive. After a restore, the
// archive has several branches of that log, so each step must extend the root of the previous one.
type history struct {
	store  bucket.Bucket
	trusts []*verify.Trust // any of them can verify a segment
	tenant nhi.ID
	names  []string // of all the tenant's segments
	cutoff int64    // the backup's last commit time
	// archived means that the backup names a segment.
	archived bool
	// branch means that names has the segments of one branch, which follow reads across its restores.
	branch bool

	unread   []string // the segments after the backup that follow has not finished
	size     uint64   // of the log that has been read
	root     nhi.Digest
	problems []string
}

func (h *history) problem(format string, args ...any) {
	text := fmt.Sprintf(format, args...)
	switch n := len(h.problems); {
	case slices.Contains(h.problems, text):
	case n < maxProblems:
		h.problems = append(h.problems, text)
	case n == maxProblems:
		h.problems = append(h.problems, "further problems are not listed")
	}
}

// step is the part of a segment that continues the history.
type step struct {
	*segment.Manifest
	events []segment.Event
	end    uint64 // To, or the index at which an earlier restore began its own branch
}

// follow visits the events after the backup in order. It returns an error if the bucket fails.
func (h *history) follow(ctx context.Context, visit func(*segment.Event)) error {
	if len(h.names) == 0 && h.archived {
		return errors.New("the archive has no object of this tenant, although the backup names some; check its URL")
	}
	// A segment ends with its first event's day, so those of earlier days have no lost events.
	day := time.Unix(0, h.cutoff).UTC().Format(time.DateOnly)
	h.unread = slices.DeleteFunc(slices.Clone(h.names), func(name string) bool {
		_, to := segment.RangeOf(name)
		return to <= h.size || name < day
	})
	for {
		next, err := h.next(ctx, h.unread)
		if next == nil {
			return err
		}
		for i := range next.events {
			visit(&next.events[i])
		}
		if h.root, err = next.RootAt(next.end); err != nil {
			return err
		}
		if h.size = next.end; next.end == next.To {
			h.unread = slices.DeleteFunc(h.unread, func(name string) bool { return name == next.Name })
		}
	}
}

// next returns nil if no segment continues the history.
func (h *history) next(ctx context.Context, names []string) (best *step, _ error) {
	for _, name := range names {
		if from, to := segment.RangeOf(name); from > h.size || to <= h.size {
			continue
		}
		m, err := h.manifest(ctx, name)
		if err != nil {
			return nil, err
		}
		if m == nil {
			continue
		}
		if root, err := m.RootAt(h.size); err != nil || root != h.root {
			continue
		}
		if err := h.verify(m); err != nil {
			h.problem("segment %s cannot be verified with the trust file: %v", name, err)
			continue
		}
		s, err := h.read(ctx, m)
		if err != nil {
			return nil, err
		}
		if s.end > h.size && (best == nil || s.isBetterThan(best)) {
			best = s
		}
	}
	return best, nil
}

// verify returns the failure under the first trust file, unless another one verifies the segment.
func (h *history) verify(m *segment.Manifest) (first error) {
	for _, trust := range h.trusts {
		_, err := verify.VerifyEventProof(m.Proof, trust, verify.Options{})
		if err == nil {
			return nil
		}
		first = cmp.Or(first, err)
	}
	return first
}

// isBetterThan prefers a segment without a restore. Of two, the later one is that of the cluster
// that recovered from a loss of quorum.
func (s *step) isBetterThan(other *step) bool {
	if whole := s.end == s.To; whole != (other.end == other.To) {
		return whole
	}
	return s.Recorded > other.Recorded
}

// read returns a verified segment's events after h.size, up to the first restore.
func (h *history) read(ctx context.Context, m *segment.Manifest) (*step, error) {
	events, err := h.events(ctx, m)
	if err != nil {
		return nil, err
	}
	s := &step{Manifest: m, events: events, end: m.To}
	for _, e := range s.events {
		if h.branch || e.Leaf.Kind != ledger.KindTenantRestored || e.Leaf.Index < h.size {
			continue
		}
		if r, err := ledger.DecodeRestore(e.Payload); err != nil || r.How == ledger.Restored {
			s.end = min(s.end, e.Leaf.Index)
		}
	}
	s.events = slices.DeleteFunc(s.events, func(e segment.Event) bool {
		return e.Leaf.Index < h.size || e.Leaf.Index >= s.end
	})
	return s, nil
}

// events returns the events of a verified segment in order, as far as its objects are intact.
func (h *history) events(ctx context.Context, m *segment.Manifest) (all []segment.Event, _ error) {
	for _, part := range m.Parts {
		name := m.PartName(part.Class)
		object, ok, err := h.get(ctx, name, segment.MaxObjectBytes)
		if err != nil {
			return nil, err
		}
		if !ok {
			continue
		}
		events, err := m.ReadPart(&part, object)
		if err != nil {
			h.problem("object %s is damaged: %v", name, err)
		}
		all = append(all, events...)
	}
	slices.SortFunc(all, func(a, b segment.Event) int { return cmp.Compare(a.Leaf.Index, b.Leaf.Index) })
	return all, nil
}

// manifest returns nil if the manifest is missing or damaged. It does not verify the proof.
func (h *history) manifest(ctx context.Context, segmentName string) (*segment.Manifest, error) {
	name := segmentName + segment.ManifestSuffix
	object, ok, err := h.get(ctx, name, segment.MaxManifestBytes)
	if !ok {
		return nil, err
	}
	m, err := segment.DecodeManifest(object)
	if err == nil && (m.Name != segmentName || m.Tenant != h.tenant) {
		err = errors.New("it describes another segment")
	}
	if err != nil {
		h.problem("object %s is damaged: %v", name, err)
		return nil, nil
	}
	return m, nil
}

// get reports a missing object as a problem. Any other failure is an error that ends the reading,
// because each further request could take as long to fail.
func (h *history) get(ctx context.Context, name string, limit int64) (_ []byte, ok bool, _ error) {
	object, err := h.store.Get(ctx, segment.Object(h.tenant, name), limit)
	if errors.Is(err, fs.ErrNotExist) {
		h.problem("object %s is missing", name)
		return nil, false, nil
	}
	return object, err == nil, err
}
