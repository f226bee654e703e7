package audit

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"io/fs"
	"slices"
	"strconv"
	"strings"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/creto-systems/creto/evidence/modelcall"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/nhi"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// outsideDir has event proofs of entries outside the export that the period's rows need: the ends of
// its model calls, the reservations of the calls that it resolves, restores and "always" grants.
const outsideDir = "outside"

const (
	maxOutside   = 2000
	maxProofSize = 4 << 20
)

// provedEntry is an entry of outsideDir.
type provedEntry struct {
	leaf         *verify.Leaf
	raw, payload []byte
}

func outsideFile(index uint64) string { return fmt.Sprintf("%s/%d%s", outsideDir, index, extProof) }

// bodyFile has the body of a system entry, which its event proof cannot carry.
func bodyFile(index uint64) string { return fmt.Sprintf("%s/%d.cbor", outsideDir, index) }

// readOutside verifies the proofs in outsideDir. Files that it leaves unread fail verification.
func (s *source) readOutside(ctx context.Context) error {
	if s.outside = nil; s.manifest.v1() || !s.dir.has(outsideDir) {
		return nil
	}
	files, err := fs.ReadDir(s.dir.root.FS(), outsideDir)
	if err != nil {
		return mismatch(stepItems, err)
	}
	var indexes []uint64
	for _, f := range files {
		index, err := strconv.ParseUint(strings.TrimSuffix(f.Name(), extProof), 10, 64)
		if err == nil && outsideFile(index) == outsideDir+"/"+f.Name() && !s.exports(index) {
			indexes = append(indexes, index)
		}
	}
	slices.Sort(indexes)
	for _, index := range indexes[:min(len(indexes), maxOutside)] {
		e, err := s.readProvedEntry(ctx, index)
		if err != nil {
			return err
		}
		s.outside = append(s.outside, e)
	}
	return nil
}

// exports reports whether the completeness file has an entry.
func (s *source) exports(index uint64) bool { return index >= s.header.A && index < s.header.B }

func (s *source) readProvedEntry(ctx context.Context, index uint64) (e provedEntry, err error) {
	name := outsideFile(index)
	file, err := s.readAll(name)
	if err != nil {
		return e, err
	}
	if _, err := s.verifyItem(ctx, name, index, bytes.NewReader(file)); err != nil {
		return e, err
	}
	proof, err := verify.DecodeEventProof(file)
	if err == nil {
		e.leaf, err = verify.DecodeLeaf(proof.Leaf)
	}
	if err != nil {
		return e, mismatch(stepItems, fmt.Errorf("%s is not an event proof: %w", name, err))
	}
	e.raw, e.payload = bytes.Clone(proof.Leaf), bytes.Clone(proof.Payload)
	if name := bodyFile(index); e.leaf.Cause != nil && s.dir.has(name) {
		if e.payload, err = s.readAll(name); err == nil && nhi.PayloadDigest(e.payload) != e.leaf.Payload {
			err = mismatch(stepItems, fmt.Errorf("%s does not match the digest in its entry", name))
		}
	}
	return e, err
}

func (s *source) readAll(name string) (data []byte, err error) {
	err = s.dir.read(name, func(r io.Reader) (err error) {
		data, err = io.ReadAll(io.LimitReader(r, maxProofSize))
		return err
	})
	if err != nil {
		return nil, mismatch(stepItems, err)
	}
	return data, nil
}

// fetchOutside fills outsideDir, which also gets the entries of grants.
func (b *Builder) fetchOutside(ctx context.Context, s *source, w *writer, grants []uint64) error {
	if err := s.load(); err != nil {
		return err
	}
	indexes, err := b.findRestores(ctx, s)
	if err != nil {
		return fmt.Errorf("look for restores: %w", err)
	}
	indexes = append(indexes, grants...)
	if m := s.manifest; m.Type == TypePack || m.Population == listCalls {
		related, err := b.findCallEntries(ctx, s)
		if err != nil {
			return fmt.Errorf("follow model calls outside the period: %w", err)
		}
		indexes = append(indexes, related...)
	}
	if len(indexes) > maxOutside {
		b.Warn(fmt.Sprintf("only %d entries outside the period are included, so some model calls lack their result or hold; use a longer period", maxOutside))
		indexes = indexes[:maxOutside]
	}
	for _, index := range indexes {
		if err := b.fetchProvedEntry(ctx, index, w); err != nil && status.Code(err) != codes.OutOfRange { // pruned
			return fmt.Errorf("fetch the proof of entry %d: %w", index, err)
		}
	}
	return nil
}

func (b *Builder) fetchProvedEntry(ctx context.Context, index uint64, w *writer) error {
	r, err := cretov1.NewLedgerServiceClient(b.Client).GetProof(ctx, &cretov1.GetProofRequest{Tenant: b.Tenant[:], Index: index, Wait: true})
	if err != nil {
		return err
	}
	proof, err := verify.DecodeEventProof(r.GetFile())
	if err != nil {
		return err
	}
	if err := writeFile(w, outsideFile(index), bytes.NewReader(r.GetFile())); err != nil || proof.Payload != nil {
		return err
	}
	leaf, err := verify.DecodeLeaf(proof.Leaf)
	if err != nil || leaf.Cause == nil {
		return err
	}
	e, err := cretov1.NewEventServiceClient(b.Client).GetEvent(ctx, &cretov1.GetEventRequest{Tenant: b.Tenant[:], Index: index, WithoutSignature: true})
	if body := e.GetEvent().GetPayload(); len(body) > 0 {
		return writeFile(w, bodyFile(index), bytes.NewReader(body))
	}
	return err
}

// findRestores returns the entries outside the export that describe a restore in the period. A pack
// also gets the last one before it, which reopened requests that the period may approve.
func (b *Builder) findRestores(ctx context.Context, s *source) (indexes []uint64, err error) {
	page, err := cretov1.NewEventServiceClient(b.Client).ListEvents(ctx, &cretov1.ListEventsRequest{
		Tenant: b.Tenant[:], Filter: &cretov1.EventFilter{Kind: kindRestored}, PageSize: maxRestores, WithPayload: true, NewestFirst: true,
	})
	if err != nil {
		return nil, err
	}
	t, needLast := s.newRestores(), s.manifest.Type == TypePack
	for _, v := range page.GetEvents() {
		leaf, err := verify.DecodeLeaf(v.GetLeaf())
		if err != nil {
			return nil, err
		}
		e, earlier := &entry{Leaf: leaf, payload: v.GetPayload(), people: s.people}, leaf.Index < s.header.A
		if !s.exports(leaf.Index) && (earlier && needLast || t.read(e).overlaps) {
			indexes = append(indexes, leaf.Index)
		}
		needLast = needLast && !earlier
	}
	return indexes, nil
}

// findCallEntries returns the entries outside the export that belong to the period's calls.
func (b *Builder) findCallEntries(ctx context.Context, s *source) ([]uint64, error) {
	var older []uint64 // calls that were reserved before the export and resolved in the period
	l, err := s.followCalls(ctx, func(e *entry) {
		if s.manifest.Type == TypePack && e.accepted() && e.is("inference.resolve") && !e.payloadMissing() && len(older) <= maxOutside {
			if call := e.body().at(1).uint(); call < s.header.A {
				older = append(older, call)
			}
		}
	})
	if err != nil {
		return nil, err
	}
	var running []uint64
	for index, c := range l.slow {
		if c.running() {
			running = append(running, index)
		}
	}
	later, err := modelcall.FindEndings(ctx, b.Client, b.Tenant, running, s.header.B)
	if err != nil {
		return nil, err
	}
	earlier, err := modelcall.FindHolds(ctx, b.Client, b.Tenant, older, s.header.A)
	return append(later, earlier...), err
}
