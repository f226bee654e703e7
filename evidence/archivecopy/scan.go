// Package archivecopy verifies a copy of a cluster's archive without a network.
package archivecopy

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path"
	"strconv"
	"strings"

	"github.com/creto-systems/creto/evidence/ledgerbody"
	"github.com/creto-systems/creto/ledger/segment"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/canon"
)

// findSegments returns the names of the segments that have any object, by tenant directory. The root
// can be a tenant's directory, an archive, or a bucket with the archive under a prefix.
func findSegments(root fs.FS) map[string][]string {
	const objects = "[0-9][0-9][0-9][0-9]-[0-9][0-9]-[0-9][0-9]/[0-9]*.*"
	found := make(map[string][]string)
	for _, pattern := range []string{objects, "*/" + objects, "*/*/" + objects} {
		files, _ := fs.Glob(root, pattern) // it fails only for a malformed pattern
		for _, file := range files {
			day := path.Dir(file)
			base, _, _ := strings.Cut(path.Base(file), ".")
			dir, name := path.Dir(day), path.Base(day)+"/"+base
			if names := found[dir]; segment.NamePattern.MatchString(name) && (len(names) == 0 || names[len(names)-1] != name) {
				found[dir] = append(names, name)
			}
		}
		if len(found) > 0 {
			break
		}
	}
	return found
}

// firstIndex returns the start of the range in a segment's name.
func firstIndex(name string) uint64 {
	digits, _, _ := strings.Cut(path.Base(name), "-")
	index, _ := strconv.ParseUint(digits, 10, 64)
	return index
}

// problem is an object that is missing or invalid.
type problem struct {
	object string
	err    error
}

// lostError is errMissing for an object whose loss the leaf at an index accepts.
type lostError uint64

func (leaf lostError) Error() string {
	return fmt.Sprintf("it is lost; an admin accepted that in event %d", uint64(leaf))
}

func (lostError) Unwrap() error { return errMissing }

func isLost(err error) bool {
	_, lost := errors.AsType[lostError](err)
	return lost
}

var errMissing = errors.New("it is missing")

// scanned is the result of checking one segment's objects.
type scanned struct {
	*segment.Segment // nil if the manifest is missing or malformed
	tenant           nhi.ID
	recorded         int64
	manifestErr      error // nil if the manifest is proved

	events   uint64
	problems []problem
	absent   []uint8                     // classes whose part is missing
	cutoffs  [len(segment.Classes)]int64 // the latest that its records of pruning state
	losses   segment.Losses
}

// tenantCopy is one tenant's directory.
type tenantCopy struct {
	root     fs.FS
	dir      string
	trust    *verify.Trust
	segments map[string]*scanned
}

func (c *tenantCopy) read(name string, limit int64) ([]byte, error) {
	f, err := c.root.Open(path.Join(c.dir, name))
	if errors.Is(err, fs.ErrNotExist) {
		return nil, errMissing
	}
	if err != nil {
		return nil, err
	}
	defer f.Close()
	b, err := io.ReadAll(io.LimitReader(f, limit+1))
	if err == nil && int64(len(b)) > limit {
		err = fmt.Errorf("it is larger than %d bytes", limit)
	}
	return b, err
}

func (c *tenantCopy) manifest(name string) (*segment.Manifest, error) {
	object, err := c.read(name+segment.ManifestSuffix, segment.MaxManifestBytes)
	if err != nil {
		return nil, err
	}
	m, err := segment.DecodeManifest(object)
	if err != nil {
		return nil, fmt.Errorf("it was changed: %w", err)
	}
	if m.Name != name {
		return nil, fmt.Errorf("it is the manifest of %s", m.Name)
	}
	return m, nil
}

// scan checks a segment's manifest and parts.
func (c *tenantCopy) scan(ctx context.Context, name string) *scanned {
	m, err := c.manifest(name)
	if err != nil {
		return &scanned{manifestErr: err}
	}
	s := &scanned{Segment: m.Segment, tenant: m.Tenant, recorded: m.Recorded}
	if _, s.manifestErr = verify.VerifyEventProof(m.Proof, c.trust, verify.Options{}); s.manifestErr != nil {
		return s
	}
	for _, part := range m.Parts {
		if ctx.Err() != nil {
			break
		}
		var events []segment.Event
		object, err := c.read(m.PartName(part.Class), segment.MaxObjectBytes)
		if err == nil {
			events, err = m.ReadPart(&part, object)
		}
		switch {
		case errors.Is(err, errMissing):
			s.absent = append(s.absent, part.Class)
		case err != nil:
			s.problems = append(s.problems, problem{m.PartName(part.Class), err})
		}
		s.events += uint64(len(events))
		for i := range events {
			s.noteRemoval(&events[i])
		}
	}
	return s
}

// noteRemoval keeps what an event says about the absence of earlier objects.
func (s *scanned) noteRemoval(e *segment.Event) {
	switch {
	case e.Leaf.Kind == ledgerbody.KindPruned:
		var b ledgerbody.PrunedBody
		if canon.Unmarshal(e.Payload, &b) == nil && int(b.Class) < len(s.cutoffs) {
			s.cutoffs[b.Class] = max(s.cutoffs[b.Class], b.Before)
		}
	case e.Leaf.Kind == segment.LossKind && e.Leaf.Outcome.Code.Accepted():
		ev, err := nhi.DecodeEvent(e.Payload)
		if err != nil {
			return
		}
		if loss, err := segment.DecodeLoss(ev.Body); err == nil {
			s.losses = append(s.losses, segment.AcceptedLoss{Loss: loss, Leaf: e.Leaf.Index})
		}
	}
}
