package ledger

import (
	"encoding/binary"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/creto-systems/creto/ledger/internal/store"
	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/canon"
	"github.com/creto-systems/creto/nhi/registry"
)

// RetentionClass groups the kinds of leaves that are kept equally long.
type RetentionClass uint8

// The classes. What a leaf of Permanent says is needed as long as the log exists: who somebody is, for whom they act, under which
// policies and limits, and what was administered. The system log and the spine are permanent whatever stands in them.
const (
	Permanent        RetentionClass = 0
	RetainUsage      RetentionClass = 1 // usage, leases and what became of them
	RetainApprovals  RetentionClass = 2 // requests, votes, claims, reports
	RetainActivity   RetentionClass = 3 // sandboxes, attestations, messages
	retentionClasses                = 4
)

// RetainArguments is how long the addenda of tool calls that needed no approval are kept. No kind has
// this class, and the leaves stay; see Kind.Expires. It needs level.ToolControl and has no floor,
// because the tenant can erase those addenda at any time.
const RetainArguments RetentionClass = 4

var classNames = [...]string{"permanent", "usage", "approvals", "activity", "arguments"}

// String returns the name used in reports, APIs and the command line.
func (c RetentionClass) String() string {
	if int(c) < len(classNames) {
		return classNames[c]
	}
	return fmt.Sprintf("class-%d", uint8(c))
}

// RetentionClasses are the classes that can be pruned, ascending.
func RetentionClasses() []RetentionClass {
	return []RetentionClass{RetainUsage, RetainApprovals, RetainActivity}
}

// ParseRetentionClass is the inverse of String for all classes but Permanent.
func ParseRetentionClass(name string) (RetentionClass, bool) {
	for c := RetainUsage; c <= RetainArguments; c++ {
		if classNames[c] == name {
			return c, true
		}
	}
	return 0, false
}

// ClassOf returns the class of a kind. A kind that stands in no class is permanent: what nobody has thought about is kept.
func ClassOf(kind string) RetentionClass {
	switch kind {
	case "usage", "usage.external", "usage.import", "quota.reserve", "quota.settle", "quota.close", "quota.writeoff", "stripe.batch", "stripe.sent",
		"restore.usage":
		return RetainUsage
	}
	for _, p := range [...]struct {
		prefix string
		class  RetentionClass
	}{
		{"system.lease.", RetainUsage}, {"system.quota.", RetainUsage}, {"inference.", RetainUsage}, {"system.inference.", RetainUsage},
		{"approval.", RetainApprovals}, {"system.approval.", RetainApprovals},
		{"sandbox.", RetainActivity}, {"attestation.", RetainActivity}, {"message.", RetainActivity}, {"system.sandbox.", RetainActivity},
		{"outbox.", RetainActivity}, {"system.message.", RetainActivity},
	} {
		if strings.HasPrefix(kind, p.prefix) {
			return p.class
		}
	}
	return Permanent
}

// Bounds of retention.
const (
	MaxRetentionDays = 36_500
	MinRetentionDays = 2 // of any floor: see replayMargin
	MaxHolds         = 64
	maxHoldReason    = 64
	day              = int64(24 * time.Hour)

	// The floors and keeping times of a ledger whose admins have set none.
	defaultUsageDays    = 90
	defaultApprovalDays = 365
	defaultActivityDays = 90
	defaultLogDays      = 7
	defaultBackupDays   = 35

	// replayMargin is how far a client's clock may be ahead of consensus time: below a class's prune point, and so long after it, an
	// event cannot be told from a replay of one whose request row is gone. What is further ahead is refused from the beginning, or it
	// could come again once it is pruned.
	replayMargin = day
)

// The kinds of acts of retention and erasure.
const (
	KindRetentionSet   = "admin.retention.set"   // by the tenant's authority
	KindRetentionTerms = "admin.retention.terms" // system log, by an admin
	KindHoldSet        = "admin.hold.set"        // by the tenant's authority; in the system log by an admin
	KindHoldRelease    = "admin.hold.release"    // in the log that set it
	KindPruned         = "system.pruned"         // leaves of a class were pruned
)

// ClassDays is how many days leaves of a class are kept.
type ClassDays struct {
	Class RetentionClass `cbor:"1,keyasint"`
	Days  uint64         `cbor:"2,keyasint"`
}

// RetentionBody sets how long a tenant's leaves are kept, all classes at once: a class that is not named is kept for ever.
// Signed by the tenant's authority. A class with fewer days than its floor is refused.
type RetentionBody struct {
	Classes []ClassDays `cbor:"1,keyasint"` // ascending by class
}

// TermsBody sets what holds for all tenants: the least days of each class, and after how many days nothing that was erased
// stands in a Raft log or a backup any more. Signed by an admin, in the system log.
type TermsBody struct {
	Floors     []ClassDays `cbor:"1,keyasint"` // ascending by class; what is not named has its default
	LogDays    uint64      `cbor:"2,keyasint"` // the nodes keep no full file of the Raft log for longer
	BackupDays uint64      `cbor:"3,keyasint"` // nobody keeps a backup with its keyring for longer
}

// HoldBody places or releases a legal hold on a tenant: while one stands, nothing of the tenant is pruned or erased. Signed by the
// tenant's authority in its own log, or by an admin in the system log, where Tenant says whose. Release names the ID alone.
type HoldBody struct {
	ID     nhi.ID `cbor:"1,keyasint"`
	Tenant nhi.ID `cbor:"2,keyasint,omitzero"`  // in the system log only
	Reason string `cbor:"3,keyasint,omitempty"` // ≤ 64 ASCII, a reference and never personal data; not with release
}

// HoldRefusal is the detail of an act that a legal hold refuses (outcome frozen), canonical CBOR.
type HoldRefusal struct {
	Hold   nhi.ID `cbor:"1,keyasint"`
	Index  uint64 `cbor:"2,keyasint"` // leaf of the hold
	System bool   `cbor:"3,keyasint"` // it stands in the system log
}

// ErasureDetail is the detail of an act of erasure, canonical CBOR: by when nothing of what it erases is left in a state store, a
// retained Raft log or a backup, as the ledger's terms have it.
type ErasureDetail struct {
	CompleteBy int64 `cbor:"1,keyasint"` // ns
}

// FloorRefusal is the detail of a retention that is shorter than a floor (outcome limit), canonical CBOR.
type FloorRefusal struct {
	Class RetentionClass `cbor:"1,keyasint"`
	Floor uint64         `cbor:"2,keyasint"` // days
}

// PrunedBody is the payload of a system.pruned leaf: the leaves of one class in [From, To) that were older than Before are gone,
// but for those that are still open or that billing needs. What stays of them is their hashes.
type PrunedBody struct {
	Class  RetentionClass `cbor:"1,keyasint"`
	From   uint64         `cbor:"2,keyasint"`
	To     uint64         `cbor:"3,keyasint"`
	Pruned uint64         `cbor:"4,keyasint"` // leaves
	Kept   uint64         `cbor:"5,keyasint"` // leaves of the class that the step has passed and kept
	Before int64          `cbor:"6,keyasint"` // ns: no pruned leaf is as young
	Policy uint64         `cbor:"7,keyasint"` // leaf of the retention that demands it
}

// Encode returns the canonical body.
func (b *RetentionBody) Encode() ([]byte, error) { return encodeBody(b) }

// Encode returns the canonical body.
func (b *TermsBody) Encode() ([]byte, error) { return encodeBody(b) }

// Encode returns the canonical body.
func (b *HoldBody) Encode() ([]byte, error) { return encodeBody(b) }

func checkClasses(kind string, all []ClassDays, last RetentionClass, least uint64) error {
	for i, c := range all {
		if c.Class == Permanent || c.Class > last || i > 0 && c.Class <= all[i-1].Class || c.Days < least || c.Days > MaxRetentionDays {
			return fmt.Errorf("%s: class %d with %d days: %w", kind, c.Class, c.Days, errBody)
		}
	}
	return nil
}

func (b *RetentionBody) check() error {
	return checkClasses(KindRetentionSet, b.Classes, RetainArguments, 1)
}

func checkRetentionLevel(v View, b *RetentionBody) error {
	if n := len(b.Classes); n > 0 && b.Classes[n-1].Class == RetainArguments && v.Active() < level.ToolControl {
		return fmt.Errorf("retention class %s requires feature level %d; upgrade all nodes, then run creto cluster finalize", RetainArguments, level.ToolControl)
	}
	return nil
}

func (b *TermsBody) check() error {
	if b.LogDays == 0 || b.LogDays > MaxRetentionDays || b.BackupDays == 0 || b.BackupDays > MaxRetentionDays {
		return fmt.Errorf("%s: %w", KindRetentionTerms, errBody)
	}
	return checkClasses(KindRetentionTerms, b.Floors, RetainActivity, MinRetentionDays)
}

func (b *HoldBody) check() error {
	if b.ID.IsZero() || len(b.Reason) > maxHoldReason {
		return fmt.Errorf("admin.hold: %w", errBody)
	}
	for i := range len(b.Reason) {
		if c := b.Reason[i]; c < 0x20 || c > 0x7e {
			return fmt.Errorf("admin.hold: reason is not printable ASCII: %w", errBody)
		}
	}
	return nil
}

// Rows of tableRetention. The first byte of the key says which.
const (
	retainPolicy = 'p' // tenant → retentionRow
	retainTerms  = 't' // system → termsRow
	retainHold   = 'h' // tenant: id; system: slot, id → holdRow
	retainClass  = 'c' // tenant: class → pruneRow
	retainExpiry = 'e' // tenant → pruneRow of RetainArguments
	retainOpen   = 'o' // tenant: class, index → 1: passed by the prune point, and open then
	retainClosed = 'x' // tenant → closedRow: the tenant is erased
	retainJob    = 'j' // tenant: index of the act → jobRow
	retainActive = 'a' // tenant: index of the act → 1: a job that is not finished
	retainKEK    = 'k' // system → kekRow

	retainArchive = 'r' // tenant → ArchiveState
	retainSegment = 's' // tenant: first index → ArchivedSegment
	retainFilter  = 'f' // tenant: first index → termFilter of the segment
	retainLoss    = 'm' // tenant: index of the act → segment.Loss
	retainEvicted = 'l' // tenant → pruneRow of retainLocal

	retainUnsigned = 'g' // tenant → pruneRow of retainSignatures
	retainDone     = 'd' // tenant → pruneRow of retainFinished
	retainIDs      = 'i' // tenant: last index → request IDs of evicted usage
)

type retentionRow struct {
	V       uint64      `cbor:"1,keyasint"`
	Classes []ClassDays `cbor:"2,keyasint"`
	Index   uint64      `cbor:"3,keyasint"` // its act
}

type termsRow struct {
	V          uint64      `cbor:"1,keyasint"`
	Floors     []ClassDays `cbor:"2,keyasint"`
	LogDays    uint64      `cbor:"3,keyasint"`
	BackupDays uint64      `cbor:"4,keyasint"`
	Index      uint64      `cbor:"5,keyasint"`
}

type holdRow struct {
	V      uint64 `cbor:"1,keyasint"`
	Index  uint64 `cbor:"2,keyasint"`
	Time   int64  `cbor:"3,keyasint"`
	Reason string `cbor:"4,keyasint"`
}

// pruneRow is how far a class of a tenant is pruned.
type pruneRow struct {
	V      uint64 `cbor:"1,keyasint"`
	Point  uint64 `cbor:"2,keyasint"` // every leaf of the class below it is gone or noted as open
	Pruned uint64 `cbor:"3,keyasint"` // leaves so far
	Before int64  `cbor:"4,keyasint"` // ns: the highest cutoff at which anything was pruned
	Leaf   uint64 `cbor:"5,keyasint"` // last system.pruned
	Open   uint64 `cbor:"6,keyasint"` // where the next look at open leaves begins
	Whole  uint64 `cbor:"7,keyasint"` // no leaf of the class at or after it is gone, except ahead of Point

	// From level.BillingHolds on, leaves that no invoice needs are pruned ahead of a Point that waits.
	Ahead      uint64       `cbor:"8,keyasint,omitempty"`  // how far that has come; 0 before the level's first step
	WholeAhead uint64       `cbor:"9,keyasint,omitempty"`  // after the last leaf that it has pruned
	Settled    int64        `cbor:"10,keyasint,omitempty"` // ns: Before, for the leaves below Point
	Hold       *BillingHold `cbor:"11,keyasint,omitempty"` // of the last step
	Stepped    int64        `cbor:"12,keyasint,omitempty"` // ns: time of that step
}

func holdKey(system bool, slot uint32, id nhi.ID) []byte {
	k := []byte{retainHold}
	if system {
		k = binary.BigEndian.AppendUint32(k, slot)
	}
	return append(k, id[:]...)
}

func classKey(c RetentionClass) []byte {
	switch c { // rows under retainClass mean that leaves are missing
	case RetainArguments:
		return []byte{retainExpiry}
	case retainLocal:
		return []byte{retainEvicted}
	case retainSignatures:
		return []byte{retainUnsigned}
	case retainFinished:
		return []byte{retainDone}
	}
	return []byte{retainClass, byte(c)}
}

func openKey(c RetentionClass, index uint64) []byte {
	return binary.BigEndian.AppendUint64([]byte{retainOpen, byte(c)}, index)
}

// retentionHandler decides the acts of retention and erasure. It writes its own table alone.
type retentionHandler struct{ log *Log }

const retentionName = "retention"

func (*retentionHandler) own()            {}
func (*retentionHandler) Name() string    { return retentionName }
func (*retentionHandler) Tables() []Table { return []Table{store.TableRetention} }

// Expire is never called: what is due is for the leader to propose, because it takes as many commands as there is to do.
func (*retentionHandler) Expire(View, Timer, Stamp) Decision { return Decision{} }

func (l *Log) retentionKinds() []Kind {
	h := &retentionHandler{log: l}
	kind := func(name string, check func(*nhi.Event) error) Kind {
		return Kind{Name: name, Class: Ask, Handler: h, InApply: true, Check: check, Since: level.Retention}
	}
	hold, release := kind(KindHoldSet, bodyCheck[HoldBody]), kind(KindHoldRelease, bodyCheck[HoldBody])
	hold.Everywhere, release.Everywhere = true, true
	terms, rotate := kind(KindRetentionTerms, bodyCheck[TermsBody]), kind(KindKEKRotate, bodyCheck[KEKBody])
	terms.System, rotate.System = true, true
	set := kind(KindRetentionSet, bodyCheck[RetentionBody])
	set.Hold = l.holdRetention
	erase := kind(KindEraseSubject, bodyCheck[EraseSubjectBody])
	erase.Hold = l.holdErasure
	return []Kind{
		rotate, set, terms, hold, release, erase,
		kind(KindEraseTenant, bodyCheck[EraseTenantBody]), archiveLossKind(h),
	}
}

// Decide decides one act: by the tenant's authority or its two admins in its log, by an admin in the system log.
func (h *retentionHandler) Decide(v View, ev *Event, at Stamp) Decision {
	t := v.Tenant()
	system := t.Slot == SystemSlot
	switch {
	case ev.Signer == nil || ev.SignerSystem:
		return refusal(verify.OutcomeUnauthorized)
	case !system && ev.Kind == KindArchiveLoss:
		return acceptArchiveLoss(v, ev)
	case system && ev.Signer.Type != registry.Admin:
		return refusal(verify.OutcomeUnauthorized)
	case !system && (ev.Signer.Type != registry.Authority || ev.Signer.ID != t.AuthorityID) && !adminsManageData(v, ev):
		return refusal(verify.OutcomeUnauthorized)
	}
	switch ev.Kind {
	case KindRetentionSet:
		return withBody(ev, func(b *RetentionBody) Decision { return h.setRetention(v, b) })
	case KindRetentionTerms:
		return withBody(ev, func(b *TermsBody) Decision {
			row := termsRow{V: rowVersion, Floors: b.Floors, LogDays: b.LogDays, BackupDays: b.BackupDays, Index: v.NextIndex()}
			return Decision{Writes: []Write{{Table: store.TableRetention, Key: []byte{retainTerms}, Value: canon.MustMarshal(row)}}}
		})
	case KindHoldSet:
		return withBody(ev, func(b *HoldBody) Decision { return h.setHold(v, b, at) })
	case KindHoldRelease:
		return withBody(ev, func(b *HoldBody) Decision { return h.releaseHold(v, b) })
	case KindKEKRotate:
		return withBody(ev, func(b *KEKBody) Decision { return h.rotate(v, b, at) })
	case KindEraseSubject:
		return withBody(ev, func(b *EraseSubjectBody) Decision { return h.eraseSubject(v, b, at) })
	case KindEraseTenant:
		return withBody(ev, func(b *EraseTenantBody) Decision { return h.eraseTenant(v, b, at) })
	}
	return refusal(verify.OutcomeInvalid)
}

func (h *retentionHandler) setRetention(v View, b *RetentionBody) Decision {
	if checkRetentionLevel(v, b) != nil {
		return refusal(verify.OutcomeInvalid)
	}
	t := terms(v.System())
	for _, c := range b.Classes {
		if floor := t.Floor(c.Class); c.Days < floor {
			return Decision{Outcome: verify.OutcomeLimit, Detail: canon.MustMarshal(FloorRefusal{c.Class, floor})}
		}
	}
	row := retentionRow{V: rowVersion, Classes: b.Classes, Index: v.NextIndex()}
	return Decision{Writes: []Write{{Table: store.TableRetention, Key: []byte{retainPolicy}, Value: canon.MustMarshal(row)}}}
}

// heldSlot is the slot that a hold's body is about.
func heldSlot(v View, b *HoldBody) (slot uint32, ok bool) {
	t := v.Tenant()
	if t.Slot != SystemSlot {
		return t.Slot, b.Tenant.IsZero()
	}
	raw, ok := v.Get(store.TableTenantID, b.Tenant[:])
	if !ok || len(raw) != 4 {
		return 0, false
	}
	return binary.BigEndian.Uint32(raw), true
}

func (h *retentionHandler) setHold(v View, b *HoldBody, at Stamp) Decision {
	slot, ok := heldSlot(v, b)
	if !ok {
		return refusal(verify.OutcomeNotFound)
	}
	system := v.Tenant().Slot == SystemSlot
	key := holdKey(system, slot, b.ID)
	if _, ok := v.Get(store.TableRetention, key); ok {
		return refusal(verify.OutcomeExists)
	}
	n := 0
	v.Scan(store.TableRetention, key[:len(key)-len(b.ID)], nil, false, func(_, _ []byte) bool {
		n++
		return n < MaxHolds
	})
	if n >= MaxHolds {
		return refusal(verify.OutcomeLimit)
	}
	row := holdRow{V: rowVersion, Index: v.NextIndex(), Time: at.Time, Reason: b.Reason}
	return Decision{Writes: []Write{{Table: store.TableRetention, Key: key, Value: canon.MustMarshal(row)}}}
}

func (h *retentionHandler) releaseHold(v View, b *HoldBody) Decision {
	slot, ok := heldSlot(v, b)
	if !ok || b.Reason != "" {
		return refusal(verify.OutcomeNotFound)
	}
	key := holdKey(v.Tenant().Slot == SystemSlot, slot, b.ID)
	if _, ok := v.Get(store.TableRetention, key); !ok {
		return refusal(verify.OutcomeNotFound)
	}
	return Decision{Writes: []Write{{Table: store.TableRetention, Key: key, Delete: true}}}
}

// Terms are what holds for all tenants.
type Terms struct {
	Floors     [retentionClasses]uint64 // days, by class
	LogDays    uint64
	BackupDays uint64
}

// Floor returns the least days of a class.
func (t *Terms) Floor(c RetentionClass) uint64 {
	if int(c) < len(t.Floors) {
		return t.Floors[c]
	}
	if c == RetainArguments {
		return 1
	}
	return MaxRetentionDays
}

// complete returns by when nothing that is erased at a stamp is left anywhere.
func (t *Terms) complete(at int64) int64 {
	return at + int64(max(t.LogDays, t.BackupDays))*day
}

func terms(system View) Terms {
	t := Terms{
		Floors:  [retentionClasses]uint64{0, defaultUsageDays, defaultApprovalDays, defaultActivityDays},
		LogDays: defaultLogDays, BackupDays: defaultBackupDays,
	}
	row, ok := getRow[termsRow](system, store.TableRetention, []byte{retainTerms})
	if !ok {
		return t
	}
	t.LogDays, t.BackupDays = row.LogDays, row.BackupDays
	for _, c := range row.Floors {
		t.Floors[c.Class] = c.Days
	}
	return t
}

// keptDays returns how long leaves of a class of the view's tenant are kept, and the act that says so; false = for ever. A floor
// that was raised later holds for everybody.
func keptDays(v View, c RetentionClass) (days, act uint64, ok bool) {
	row, ok := getRow[retentionRow](v, store.TableRetention, []byte{retainPolicy})
	if !ok {
		return 0, 0, false
	}
	for _, k := range row.Classes {
		if k.Class == c {
			t := terms(v.System())
			return max(k.Days, t.Floor(c)), row.Index, true
		}
	}
	return 0, 0, false
}

// held returns a legal hold on the view's tenant, nil if there is none.
func held(v View) *HoldRefusal {
	slot := v.Tenant().Slot
	if slot == SystemSlot {
		return nil
	}
	var found *HoldRefusal
	look := func(w View, system bool) {
		prefix := []byte{retainHold}
		if system {
			prefix = binary.BigEndian.AppendUint32(prefix, slot)
		}
		w.Scan(store.TableRetention, prefix, nil, false, func(key, value []byte) bool {
			row := new(holdRow)
			if err := canon.Unmarshal(value, row); err != nil || len(key) != len(prefix)+len(nhi.ID{}) {
				store.Must(store.Corrupt("hold of slot %d", slot))
			}
			found = &HoldRefusal{Hold: nhi.ID(key[len(prefix):]), Index: row.Index, System: system}
			return false
		})
	}
	look(v, false)
	if found == nil {
		look(v.System(), true)
	}
	return found
}

func refusalOfHold(r *HoldRefusal) Decision {
	return Decision{Outcome: verify.OutcomeFrozen, Detail: canon.MustMarshal(r)}
}

// ErrReplay says that an event is so old that it cannot be told from one whose leaf was pruned.
var ErrReplay = errors.New("event is older than what its tenant still keeps")

// ErrAhead says that an event is signed with a time so far ahead of the ledger's that a replay of it could not be told once its
// leaf is pruned.
var ErrAhead = errors.New("the client's time is more than a day ahead of the ledger's")

// tooFarAhead says whether a new event of a class that can be pruned would still look new after it was.
func tooFarAhead(v View, ev *nhi.Event, at int64) bool {
	return v.Active() >= level.Retention && ClassOf(ev.Kind) != Permanent && ev.ClientTime > at+replayMargin
}

// tooOld says whether a new event of a class could be one whose request row went with its leaf.
func tooOld(v View, ev *nhi.Event, now int64) bool {
	if v.Active() < level.Retention {
		return false
	}
	c := ClassOf(ev.Kind)
	if c == Permanent {
		return false
	}
	if row, ok := getRow[pruneRow](v, store.TableRetention, classKey(c)); ok && row.Pruned > 0 && ev.ClientTime < row.Before+replayMargin {
		return true
	}
	// The cutoff of an eviction is at least MinRetentionDays old, so a current event needs no lookup.
	if v.Active() < level.Archive || ev.ClientTime >= now-MinRetentionDays*day+replayMargin {
		return false
	}
	row, ok := getRow[pruneRow](v, store.TableRetention, classKey(retainLocal))
	return ok && row.Before > 0 && ev.ClientTime < row.Before+replayMargin
}
