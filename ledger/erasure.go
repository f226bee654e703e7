package ledger

import (
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"slices"

	"github.com/creto-systems/creto/ledger/internal/store"
	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/canon"
)

// The kinds of erasures beyond one leaf's (identity.erase). Both are signed by the tenant's authority.
const (
	KindEraseSubject = "admin.erase.subject" // the addenda of all events about one identity or account
	KindEraseTenant  = "admin.erase.tenant"  // the record keys of the whole tenant, which closes
	KindErased       = "system.erased"       // an erasure of a subject has gone through the log

	KindErasedLeaves = "system.erased.leaves" // some of the leaves whose addenda an erasure has taken
)

// Bounds of an erasure of a subject.
const (
	MaxEraseJobs  = 16   // of one tenant, that are not finished
	MaxEraseLooks = 1024 // leaves that a step looks at

	maxListedLeaves = 256 // in one ErasedLeavesBody
)

// wholeTenant stands for all leaves where an erased index stands.
const wholeTenant = math.MaxUint64

// EraseSubjectBody erases the addenda of all events before it that are about a subject; see Selection.
type EraseSubjectBody struct {
	Subject nhi.ID `cbor:"1,keyasint"`
}

// EraseTenantBody destroys the record keys of all addenda of the tenant and closes it: no event is taken any more. Nothing undoes
// it; the body names the tenant once more, so that nothing signed for another purpose can stand for it.
type EraseTenantBody struct {
	Tenant nhi.ID `cbor:"1,keyasint"`
}

// ErasedBody is the payload of a system.erased leaf.
type ErasedBody struct {
	Act    uint64 `cbor:"1,keyasint"` // leaf of the erasure
	Leaves uint64 `cbor:"2,keyasint"` // whose addenda were erased by it
}

// ErasedLeavesBody is the payload of a system.erased.leaves leaf.
type ErasedLeavesBody struct {
	Act     uint64   `cbor:"1,keyasint"` // leaf of the erasure
	Indices []uint64 `cbor:"2,keyasint"` // ascending
}

// Encode returns the canonical body.
func (b *EraseSubjectBody) Encode() ([]byte, error) { return encodeBody(b) }

// Encode returns the canonical body.
func (b *EraseTenantBody) Encode() ([]byte, error) { return encodeBody(b) }

func (b *EraseSubjectBody) check() error {
	if b.Subject.IsZero() {
		return fmt.Errorf("%s: %w", KindEraseSubject, errBody)
	}
	return nil
}

func (b *EraseTenantBody) check() error {
	if b.Tenant.IsZero() {
		return fmt.Errorf("%s: %w", KindEraseTenant, errBody)
	}
	return nil
}

// jobRow is an erasure of a subject, or of the tenant, and how far it is.
type jobRow struct {
	V          uint64 `cbor:"1,keyasint"`
	Subject    nhi.ID `cbor:"2,keyasint"` // zero = the tenant
	Time       int64  `cbor:"3,keyasint"`
	CompleteBy int64  `cbor:"4,keyasint"`
	Phase      uint64 `cbor:"5,keyasint"`           // index into erasePhases; their number when it is done
	Next       uint64 `cbor:"6,keyasint"`           // leaf at which the phase goes on
	Leaves     uint64 `cbor:"7,keyasint"`           // erased so far
	Raft       uint64 `cbor:"8,keyasint"`           // last command that erased a leaf about the subject, for this act or an earlier one
	Last       uint64 `cbor:"9,keyasint"`           // leaf that it erased last
	Begun      uint64 `cbor:"10,keyasint,omitzero"` // command of the first step, which stands behind all that the act erases
	Source     source `cbor:"11,keyasint,omitzero"` // to which Next refers, from level.ErasureBySubject
}

// closedRow says that a tenant is erased.
type closedRow struct {
	V     uint64 `cbor:"1,keyasint"`
	Index uint64 `cbor:"2,keyasint"`
	Raft  uint64 `cbor:"3,keyasint"`
}

func jobKey(kind byte, index uint64) []byte {
	return binary.BigEndian.AppendUint64([]byte{kind}, index)
}

// erasePhases are where the leaves about a subject are found, one after the other; phaseIdentity are the registry's rows, and Kind.About.
const phaseIdentity store.Dimension = 0

var erasePhases = [...]store.Dimension{phaseIdentity, store.ByAgent, store.ByHuman, store.ByAccount}

// ErrTenantClosed says that the tenant was erased: its log takes no event any more.
var ErrTenantClosed = errors.New("the tenant was erased and is closed")

// closed says whether the view's tenant was erased. Checks at the edge ask it for every event, and looking for a row that is not there is
// the dearest of their reads, so the view of a snapshot remembers the answer.
func closed(v View) bool {
	if v.Active() < level.Retention {
		return false
	}
	s, ok := v.(*view)
	if ok && s.closed != nil {
		return *s.closed
	}
	_, gone := v.Get(store.TableRetention, []byte{retainClosed})
	if ok && s.still {
		s.closed = new(gone)
	}
	return gone
}

func (h *retentionHandler) eraseSubject(v View, b *EraseSubjectBody, at Stamp) Decision {
	if r := held(v); r != nil {
		return refusalOfHold(r)
	}
	n := 0
	v.Scan(store.TableRetention, []byte{retainActive}, nil, false, func(_, _ []byte) bool {
		n++
		return n < MaxEraseJobs
	})
	if n >= MaxEraseJobs {
		return refusal(verify.OutcomeLimit)
	}
	t := terms(v.System())
	row := jobRow{V: rowVersion, Subject: b.Subject, Time: at.Time, CompleteBy: t.complete(at.Time)}
	return Decision{
		Detail: canon.MustMarshal(ErasureDetail{CompleteBy: row.CompleteBy}),
		Writes: []Write{
			{Table: store.TableRetention, Key: jobKey(retainJob, v.NextIndex()), Value: canon.MustMarshal(row)},
			{Table: store.TableRetention, Key: jobKey(retainActive, v.NextIndex()), Value: []byte{rowVersion}},
		},
	}
}

func (h *retentionHandler) eraseTenant(v View, b *EraseTenantBody, at Stamp) Decision {
	if b.Tenant != v.Tenant().ID {
		return refusal(verify.OutcomeInvalid)
	}
	if r := held(v); r != nil {
		return refusalOfHold(r)
	}
	t := terms(v.System())
	row := jobRow{V: rowVersion, Time: at.Time, CompleteBy: t.complete(at.Time), Phase: uint64(len(erasePhases))}
	return Decision{
		Detail: canon.MustMarshal(ErasureDetail{CompleteBy: row.CompleteBy}),
		Writes: []Write{{Table: store.TableRetention, Key: jobKey(retainJob, v.NextIndex()), Value: canon.MustMarshal(row)}},
		Bump:   BumpRevocation,
		effect: effect{shred: true},
	}
}

// shred deletes all record keys and addenda of a tenant, in one row each, and closes it.
func (a *apply) shred(ts *tenantState, index uint64) error {
	for _, t := range [...]Table{store.TableAddenda, store.TableKeyring} {
		lo := store.RowKey(nil, byte(t), ts.Slot, nil)
		a.x.DropRange(lo, store.PrefixEnd(lo))
	}
	key := jobKey(retainJob, index)
	job, ok := getRow[jobRow](ts.view, store.TableRetention, key)
	if !ok {
		return store.Corrupt("erasure %d of slot %d", index, ts.Slot)
	}
	job.Raft, job.Last = a.entry.Index, wholeTenant
	a.x.Set(store.RowKey(nil, store.TableRetention, ts.Slot, key), canon.MustMarshal(job))
	row := closedRow{V: rowVersion, Index: index, Raft: a.entry.Index}
	a.x.Set(store.RowKey(nil, store.TableRetention, ts.Slot, []byte{retainClosed}), canon.MustMarshal(row))
	a.x.Blind(store.PurgeKey(nil, a.entry.Index, ts.Slot, wholeTenant), []byte{rowVersion})
	a.erased = true
	return nil
}

// EraseResult is the result of one step of an erasure.
type EraseResult struct {
	Held   *HoldRefusal // a legal hold forbids it; nothing was done
	Leaves uint64       // whose addenda this step erased
	Done   bool         // nothing is left to do
}

// eraseStep takes an erasure of a subject one bounded step further. It stands in a store batch of its own, because it reads rows
// back that other commands only write.
func (a *apply) eraseStep(c *Command) (EraseResult, error) {
	slot, known, err := a.slotOf(c.Tenant)
	if err != nil || !known || a.meta.Active < level.Retention {
		return EraseResult{Done: true}, err
	}
	ts, err := a.tenant(slot)
	if err != nil {
		return EraseResult{}, err
	}
	key := jobKey(retainJob, c.Job)
	job, ok := getRow[jobRow](ts.view, store.TableRetention, key)
	if !ok || job.done() {
		return EraseResult{Done: true}, nil
	}
	if h := held(ts.view); h != nil {
		return EraseResult{Held: h}, nil
	}
	if job.Begun == 0 {
		job.Begun = a.entry.Index
	}
	step := a.eraseSelected
	if a.meta.Active < level.ErasureBySubject {
		step = a.eraseIndexed
	}
	erased, err := step(ts, job, c.Job)
	if err != nil {
		return EraseResult{}, err
	}
	res := EraseResult{Leaves: uint64(len(erased)), Done: job.done()}
	job.Leaves += res.Leaves
	if res.Done {
		a.x.Del(store.RowKey(nil, store.TableRetention, slot, jobKey(retainActive, c.Job)))
		leaf := SystemLeaf{Kind: KindErased, Body: canon.MustMarshal(ErasedBody{Act: c.Job, Leaves: job.Leaves})}
		if err := a.systemLeaf(ts, &leaf, &verify.Cause{Kind: verify.CauseEvent, Index: c.Job}, nhi.ID{}); err != nil {
			return res, err
		}
	}
	a.x.Set(store.RowKey(nil, store.TableRetention, slot, key), canon.MustMarshal(job))
	return res, nil
}

// eraseIndexed is a step below level.ErasureBySubject.
func (a *apply) eraseIndexed(ts *tenantState, job *jobRow, act uint64) (erased []uint64, err error) {
	search := a.Log.newSubjectSearch(ts.view, act)
	for looks := 0; looks < MaxEraseLooks && !job.done(); {
		indices := search.next(sourceOf(erasePhases[job.Phase], store.Term(job.Subject)), job.Next, MaxEraseLooks-looks)
		if len(indices) == 0 {
			job.Phase, job.Next = job.Phase+1, 0
			continue
		}
		looks += len(indices)
		job.Next = indices[len(indices)-1] + 1
		if erased, err = a.eraseAll(ts, job, act, indices, erased); err != nil {
			return nil, err
		}
	}
	return erased, nil
}

// eraseSelected is a step from level.ErasureBySubject. A job from an earlier level starts again.
func (a *apply) eraseSelected(ts *tenantState, job *jobRow, act uint64) (erased []uint64, err error) {
	search, selection := a.Log.newSubjectSearch(ts.view, act), a.Log.selection(ts.view, job.Subject)
	sources := sourcesOf(selection)
	position, resumes := slices.BinarySearchFunc(sources, job.Source, compareSources)
	if !resumes {
		job.Next = 0
	}
	for looks := 0; looks < MaxEraseLooks && position < len(sources); {
		indices := search.next(sources[position], job.Next, MaxEraseLooks-looks)
		if looks += max(len(indices), 1); len(indices) == 0 {
			position, job.Next = position+1, 0
			continue
		}
		job.Next = indices[len(indices)-1] + 1
		indices = slices.DeleteFunc(indices, func(index uint64) bool { return !search.selects(selection, index) })
		if erased, err = a.eraseAll(ts, job, act, indices, erased); err != nil {
			return nil, err
		}
	}
	if position < len(sources) {
		job.Source = sources[position]
	} else {
		job.Phase = uint64(len(erasePhases))
	}
	return erased, a.listErased(ts, act, erased)
}

// eraseAll erases the addenda of some leaves for a job, and appends those that had any to all.
func (a *apply) eraseAll(ts *tenantState, job *jobRow, act uint64, indices, all []uint64) ([]uint64, error) {
	for _, i := range indices {
		erased, raft, err := a.eraseAbout(ts, i, act)
		if err != nil {
			return nil, err
		}
		all = append(all, erased...)
		job.note(raft, slices.Max(append(erased, i)))
	}
	return all, nil
}

// listErased records which leaves an erasure has taken, because evidence cannot derive that from its subject.
func (a *apply) listErased(ts *tenantState, act uint64, erased []uint64) error {
	for indices := range slices.Chunk(slices.Sorted(slices.Values(erased)), maxListedLeaves) {
		leaf := SystemLeaf{Kind: KindErasedLeaves, Body: canon.MustMarshal(ErasedLeavesBody{Act: act, Indices: indices})}
		if err := a.systemLeaf(ts, &leaf, &verify.Cause{Kind: verify.CauseEvent, Index: act}, nhi.ID{}); err != nil {
			return err
		}
	}
	return nil
}

func (j *jobRow) done() bool { return j.Phase >= uint64(len(erasePhases)) }

// note keeps which of the erasures that a job counts on is the last in the order of commands: nodes purge in that order, so the job
// is out of a node's files when that one is. Raft index 0 is one that a restored ledger takes as done.
func (j *jobRow) note(raft, index uint64) {
	switch {
	case raft > j.Raft:
		j.Raft, j.Last = raft, index
	case raft == j.Raft && raft != 0:
		j.Last = max(j.Last, index)
	}
}

// eraseAbout erases the addenda of a leaf, if it is there and has any that are not erased. It returns the leaves that it
// erased, including copies, and the command that has erased them, which may be an earlier one; 0 if there are none.
func (a *apply) eraseAbout(ts *tenantState, index, by uint64) (erased []uint64, raft uint64, err error) {
	raw, ok := a.x.Get(store.IndexKey(nil, store.TableLeaves, ts.Slot, index))
	if !ok {
		return nil, 0, nil // pruned
	}
	leaf, err := verify.DecodeLeaf(raw)
	if err != nil {
		return nil, 0, store.Corrupt("leaf %d of slot %d: %v", index, ts.Slot, err)
	}
	if len(leaf.Addenda) == 0 {
		return nil, 0, nil
	}
	if raw, ok := a.x.Get(store.IndexKey(nil, store.TableErasures, ts.Slot, index)); ok {
		before, err := decodeErasure(raw)
		return nil, before.RaftIndex, err
	}
	erased, err = a.eraseWithCopies(ts, index, by)
	return erased, a.entry.Index, err
}

// ErasureJob is an erasure of a subject or of a whole tenant, and how far it is.
type ErasureJob struct {
	Act        uint64 // its leaf
	Subject    nhi.ID // zero = the tenant
	Time       int64
	CompleteBy int64  // ns: when no retained Raft log and no backup holds what it erases, as the ledger's terms have it
	Leaves     uint64 // whose addenda it has erased; of a tenant: 0, because its keys went at once
	Done       bool   // it has gone through the log
	Erasure    Erasure
	last       uint64
	begun      uint64
}

// Cleared says whether a Raft log that begins with an entry holds nothing of what a finished erasure erased.
func (j *ErasureJob) Cleared(first uint64) bool {
	return j.Done && first > max(j.Erasure.RaftIndex, j.begun)
}

// PurgedJob says whether this node's files hold nothing any more of what a finished erasure erased.
func (l *Log) PurgedJob(slot uint32, j *ErasureJob) bool {
	if !j.Done {
		return false
	}
	return j.Erasure.RaftIndex == 0 || l.Purged(slot, j.last, j.Erasure)
}

// ErasureJobs returns the erasures of subjects and of the tenant from an act on, ascending, at most limit.
func (s *Snapshot) ErasureJobs(slot uint32, from uint64, limit int) (out []ErasureJob, err error) {
	defer store.Recover(&err)
	prefix := store.RowKey(nil, store.TableRetention, slot, []byte{retainJob})
	s.rows.Scan(prefix, store.RowKey(nil, store.TableRetention, slot, jobKey(retainJob, from)), false, func(raw, value []byte) bool {
		row := new(jobRow)
		if e := canon.Unmarshal(value, row); e != nil || len(raw) != len(prefix)+8 {
			err = store.Corrupt("erasure of slot %d", slot)
			return false
		}
		act := binary.BigEndian.Uint64(raw[len(prefix):])
		out = append(out, ErasureJob{
			Act: act, Subject: row.Subject, Time: row.Time, CompleteBy: row.CompleteBy, Leaves: row.Leaves,
			Done: row.done(), Erasure: Erasure{Index: act, RaftIndex: row.Raft}, last: row.Last, begun: row.Begun,
		})
		return len(out) < limit
	})
	return out, err
}

// RestoredRetention returns a row of the table of retention as a restored ledger has it: erasures name no command of the old epoch,
// whose indices mean something else in the new one.
func RestoredRetention(key, value []byte) ([]byte, error) {
	if len(key) <= store.RowPrefix {
		return nil, store.Corrupt("retention key of %d bytes", len(key))
	}
	switch key[store.RowPrefix] {
	case retainJob:
		row := new(jobRow)
		if err := canon.Unmarshal(value, row); err != nil {
			return nil, store.Corrupt("erasure: %v", err)
		}
		row.Raft, row.Last, row.Begun = 0, 0, 0
		return canon.MustMarshal(row), nil
	case retainClosed:
		row := new(closedRow)
		if err := canon.Unmarshal(value, row); err != nil {
			return nil, store.Corrupt("end of a tenant: %v", err)
		}
		row.Raft = 0
		return canon.MustMarshal(row), nil
	}
	return value, nil
}

// EraseDue returns the erasures of a tenant that wait for a step, for the leader to propose; none under a legal hold.
func (s *Snapshot) EraseDue(t Tenant) (out []uint64, err error) {
	defer store.Recover(&err)
	if s.meta.Active < level.Retention {
		return nil, nil
	}
	prefix := store.RowKey(nil, store.TableRetention, t.Slot, []byte{retainActive})
	s.rows.Scan(prefix, nil, false, func(raw, _ []byte) bool {
		out = append(out, binary.BigEndian.Uint64(raw[len(prefix):]))
		return true
	})
	if len(out) == 0 {
		return nil, nil
	}
	v, err := s.View(t)
	if err != nil || held(v) != nil {
		return nil, err
	}
	return out, nil
}

// closedAt returns where a tenant was erased; nil if it was not.
func (s *Snapshot) closedAt(slot uint32) (*closedRow, error) {
	b, ok, err := s.rows.Row(store.RowKey(nil, store.TableRetention, slot, []byte{retainClosed}))
	if err != nil || !ok {
		return nil, err
	}
	row := new(closedRow)
	if err := canon.Unmarshal(b, row); err != nil {
		return nil, store.Corrupt("end of the tenant in slot %d: %v", slot, err)
	}
	return row, nil
}

// Closed says whether a tenant was erased: its log takes no event any more.
func (s *Snapshot) Closed(slot uint32) (bool, error) {
	row, err := s.closedAt(slot)
	return row != nil, err
}
