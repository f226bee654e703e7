package ledger

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"

	"github.com/creto-systems/creto/ledger/internal/store"
	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/canon"
	"github.com/creto-systems/creto/nhi/registry"
)

// Selection decides which addenda are about one subject. Its methods are pure functions of the view
// that it was made for.
type Selection interface {
	// Members returns the subject and the identities and accounts that are part of it. An erasure
	// examines the events that the log's indexes and Kind.About list for them.
	Members() []nhi.ID
	// Kinds returns the kinds of which an erasure examines every event, because no index has their subjects.
	Kinds() []string
	// Covers reports whether an event is about the subject.
	Covers(leaf Recorded, ev *nhi.Event) bool
	// Check returns why the subject cannot be erased exactly now. Apply does not call it.
	Check() error
}

// ErrInexactErasure means that an erasure would take other subjects' data, or leave its own.
var ErrInexactErasure = errors.New("this subject cannot be erased yet")

// indexed is the selection below level.ErasureBySubject: every event in the subject's indexes.
type indexed nhi.ID

func (s indexed) Members() []nhi.ID              { return []nhi.ID{nhi.ID(s)} }
func (indexed) Kinds() []string                  { return nil }
func (indexed) Covers(Recorded, *nhi.Event) bool { return true }
func (indexed) Check() error                     { return nil }

// subjectSearch finds the events that an erasure examines.
type subjectSearch struct {
	view  *view
	kinds []Kind // those with About
	act   uint64 // only earlier events count
}

func (l *Log) newSubjectSearch(v *view, act uint64) *subjectSearch {
	return &subjectSearch{view: v, act: act, kinds: slices.DeleteFunc(l.Kinds(), func(k Kind) bool { return k.About == nil })}
}

func (l *Log) selection(v View, subject nhi.ID) Selection {
	if l.selectSubject == nil {
		return indexed(subject)
	}
	return l.selectSubject(v, subject)
}

// source is one ascending list of events: a dimension and a term.
type source [1 + len(store.Term{})]byte

func sourceOf(dim store.Dimension, term store.Term) (s source) {
	s[0] = byte(dim)
	copy(s[1:], term[:])
	return s
}

func compareSources(a, b source) int { return bytes.Compare(a[:], b[:]) }

// sourcesOf returns a selection's sources in ascending order, so that an erasure can resume after
// the subject has gained or lost a member.
func sourcesOf(s Selection) (sources []source) {
	for _, member := range s.Members() {
		for _, dim := range erasePhases {
			sources = append(sources, sourceOf(dim, store.Term(member)))
		}
	}
	for _, kind := range s.Kinds() {
		sources = append(sources, sourceOf(store.ByKind, store.TextTerm(kind)))
	}
	slices.SortFunc(sources, compareSources)
	return sources
}

// next returns up to limit indices of a source, from an index on.
func (s *subjectSearch) next(src source, from uint64, limit int) (out []uint64) {
	take := func(i uint64) bool {
		if i >= from && i < s.act {
			out = append(out, i)
		}
		return i < s.act && len(out) < limit
	}
	dim, term := store.Dimension(src[0]), store.Term(src[1:])
	if dim != phaseIdentity {
		scanPostings(s.view.st, store.Posting{Slot: s.view.tenant.Slot, Dim: dim, Term: term}, from, take)
		return out
	}
	s.view.Scan(Table(registry.TableIdentity), term[:], binary.BigEndian.AppendUint64(term[:], from), false, func(key, _ []byte) bool {
		if len(key) != len(term)+8 {
			store.Must(store.Corrupt("identity key of %d bytes", len(key)))
		}
		return take(binary.BigEndian.Uint64(key[len(term):]))
	})
	all := out
	for i := range s.kinds {
		out = nil
		s.kinds[i].About(s.view, nhi.ID(term), from, take)
		all = append(all, out...)
	}
	slices.Sort(all)
	return all[:min(len(all), limit)]
}

// leaf returns nil for a leaf that was pruned or has left the nodes. Neither has addenda.
func (s *subjectSearch) leaf(index uint64) *verify.Leaf {
	raw, ok := s.view.st.Get(store.IndexKey(nil, store.TableLeaves, s.view.tenant.Slot, index))
	if !ok {
		return nil
	}
	leaf, err := verify.DecodeLeaf(bytes.Clone(raw))
	if err != nil {
		store.Must(store.Corrupt("leaf %d of slot %d: %v", index, s.view.tenant.Slot, err))
	}
	return leaf
}

// event returns a leaf that the nodes have, and its event. That is nil for a system leaf.
func (s *subjectSearch) event(index uint64) (Recorded, *nhi.Event) {
	leaf, _ := s.view.Leaf(index)
	ev, err := nhi.DecodeEvent(leaf.Event)
	if err != nil {
		return leaf, nil
	}
	return leaf, ev
}

// selects reports whether a leaf has addenda that are about the subject, or had them.
func (s *subjectSearch) selects(sel Selection, index uint64) bool {
	if leaf := s.leaf(index); leaf == nil || len(leaf.Addenda) == 0 {
		return false
	}
	leaf, ev := s.event(index)
	return ev != nil && sel.Covers(leaf, ev)
}

// Selected is an event that is about the subject of an erasure.
type Selected struct {
	Recorded
	Signed     *nhi.Event
	HasAddenda bool // it has readable addenda now
}

// each calls fn once for each event on the nodes that a selection covers.
func (s *subjectSearch) each(ctx context.Context, sel Selection, fn func(Selected)) error {
	seen := make(map[uint64]bool)
	for _, src := range sourcesOf(sel) {
		for batch := s.next(src, 0, MaxEraseLooks); len(batch) > 0; batch = s.next(src, batch[len(batch)-1]+1, MaxEraseLooks) {
			if err := ctx.Err(); err != nil {
				return err
			}
			for _, index := range batch {
				if seen[index] || s.leaf(index) == nil {
					continue
				}
				if leaf, ev := s.event(index); ev != nil && sel.Covers(leaf, ev) {
					seen[index] = true
					_, keyed := s.view.st.Get(store.OrdinalKey(nil, store.TableKeyring, leaf.Slot, index, 0))
					fn(Selected{leaf, ev, keyed})
				}
			}
		}
	}
	return nil
}

// PreviewErasure calls fn for each event that is about a subject, until ctx ends. It returns
// ErrInexactErasure if the nodes would refuse the erasure.
func (s *Snapshot) PreviewErasure(ctx context.Context, t Tenant, subject nhi.ID, fn func(Selected)) (err error) {
	defer store.Recover(&err)
	v, err := s.View(t)
	if err != nil {
		return err
	}
	if err := s.log.checkExact(ctx, v.(*view), subject); err != nil {
		return err
	}
	return s.log.newSubjectSearch(v.(*view), v.NextIndex()).each(ctx, s.log.selection(v, subject), fn)
}

// holdErasure is the Hold of KindEraseSubject. Apply refuses other signers, who must not learn
// anything here.
func (l *Log) holdErasure(ctx context.Context, v View, ev *nhi.Event, _ *nhi.PublicKey) error {
	b := new(EraseSubjectBody)
	signedByNode := ev.Gateway != nil
	if !signedByNode && ev.Agent != v.Tenant().AuthorityID || canon.Unmarshal(ev.Body, b) != nil {
		return nil
	}
	return l.checkExact(ctx, v.(*view), b.Subject)
}

// checkExact requires that an erasure takes all of the subject's addenda, and no others.
func (l *Log) checkExact(ctx context.Context, v *view, subject nhi.ID) error {
	sel := l.selection(v, subject)
	if err := sel.Check(); err != nil {
		return fmt.Errorf("%w: %w", ErrInexactErasure, err)
	}
	if v.Active() >= level.ErasureBySubject {
		return nil
	}
	search := l.newSubjectSearch(v, v.NextIndex())
	taken := make(map[uint64]bool)
	var others, left int
	err := search.each(ctx, indexed(subject), func(e Selected) {
		taken[e.Index] = true
		if k := l.kinds[e.Kind]; k != nil && k.Copies != nil && len(e.Addenda) > 0 {
			for _, index := range k.Copies(v, e.Recorded) {
				taken[index] = true
			}
		}
		if e.HasAddenda && !sel.Covers(e.Recorded, e.Signed) {
			others++
		}
	})
	if err == nil && others == 0 {
		err = search.each(ctx, sel, func(e Selected) {
			if e.HasAddenda && !taken[e.Index] {
				left++
			}
		})
	}
	var why string
	switch {
	case others > 0:
		why = fmt.Sprintf("the erasure would also take the data of %d events about others", others)
	case left > 0:
		why = fmt.Sprintf("the erasure would leave the data of %d of its events", left)
	case err != nil:
		why = "it has too many events to check what the erasure would take"
	default:
		return nil
	}
	return fmt.Errorf("%w: at feature level %d, %s; upgrade every node and run `creto cluster finalize`", ErrInexactErasure, v.Active(), why)
}
