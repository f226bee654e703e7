package ledger_test

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/ledgertest"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/canon"
	"github.com/creto-systems/creto/nhi/registry"
)

const oneDay = 24 * time.Hour

// retain makes a ledger at level 2 whose usage is kept for two days.
func retain(t *testing.T, kinds []ledger.Kind, config func(*ledger.Config)) *ledgertest.Fixture {
	t.Helper()
	f := ledgertest.NewWith(t, ledgertest.Options{Kinds: kinds, Level: 2, Config: config})
	keepTwoDays(f)
	return f
}

// keepTwoDays has usage kept for two days.
func keepTwoDays(f *ledgertest.Fixture) {
	f.T.Helper()
	f.Accepted(f.Submit(f.SystemEvent(f.Admin, ledger.KindRetentionTerms, &ledger.TermsBody{
		Floors: []ledger.ClassDays{{Class: ledger.RetainUsage, Days: 2}}, LogDays: 1, BackupDays: 30,
	}))...)
	f.Accepted(f.Submit(f.Event(f.Authority, ledger.KindRetentionSet, &ledger.RetentionBody{
		Classes: []ledger.ClassDays{{Class: ledger.RetainUsage, Days: 2}},
	}))...)
}

func prune(t *testing.T, f *ledgertest.Fixture, class ledger.RetentionClass) (pruned uint64) {
	t.Helper()
	for {
		r := f.Apply(&ledger.Command{Type: ledger.CommandPrune, Tenant: f.Tenant, Class: class}).(ledger.PruneResult)
		if r.Held != nil {
			t.Fatalf("prune: held by %s", r.Held.Hold)
		}
		pruned += r.Pruned
		if !r.More {
			return pruned
		}
	}
}

// later lets time pass, and voters say so.
func later(f *ledgertest.Fixture, d time.Duration) {
	f.T.Helper()
	f.Advance(d)
	f.Certify()
}

func due(t *testing.T, f *ledgertest.Fixture) []ledger.RetentionClass {
	t.Helper()
	s := f.Read()
	defer s.Close()
	tn, err := s.Tenant(f.Tenant)
	if err != nil {
		t.Fatal(err)
	}
	out, err := s.PruneDue(tn, f.Now)
	if err != nil {
		t.Fatal(err)
	}
	return out
}

// verified checks the proof file of a leaf.
func verified(t *testing.T, f *ledgertest.Fixture, index uint64) {
	t.Helper()
	s := f.Read()
	defer s.Close()
	tn, err := s.Tenant(f.Tenant)
	if err != nil {
		t.Fatal(err)
	}
	p, err := s.EventProof(tn, index, f.Anchor())
	if err != nil {
		t.Fatalf("proof of leaf %d: %v", index, err)
	}
	file, err := p.Encode()
	if err != nil {
		t.Fatal(err)
	}
	if _, err := verify.VerifyAny(bytes.NewReader(file), f.Trust(), verify.Options{}); err != nil {
		t.Errorf("proof of leaf %d: %v", index, err)
	}
}

// TestRetentionPrunesAPrefix shows that leaves older than a tenant keeps them go, with their payloads, signatures, request rows
// and postings, as an act that stands in the log; that what is permanent stays where it is; and that everything that stays verifies
// as before, across a restart that must rebuild the growing edge from what is left.
func TestRetentionPrunesAPrefix(t *testing.T) {
	f := retain(t, usageKinds(&counter{}), nil)
	svc := f.Register("service", registry.Service)
	usage := func() ledgertest.Signed {
		s := f.Event(svc, "usage", countBody{N: 1})
		s.Event.Account = nhi.ID{5}
		return s
	}
	var old []byte // the first envelope, to be replayed
	var first, last uint64
	for i := range 6 {
		var batch []ledgertest.Signed
		for range 60 {
			batch = append(batch, usage())
		}
		raw := f.SignBatch(batch...)
		r := f.Accepted(f.SubmitSigned(f.Tenant, len(batch), raw)...)
		if i == 0 {
			old, first = raw, r.Index
		}
		f.Register("human "+string(rune('a'+i)), registry.Human)
		last = f.Accepted(f.Submit(usage())...).Index
	}
	f.Seal()
	snap := f.Read()
	before, err := snap.Head(f.Slot)
	if err != nil {
		t.Fatal(err)
	}
	snap.Close()
	if got := due(t, f); len(got) != 0 {
		t.Errorf("due before its time: got %v", got)
	}
	if n := prune(t, f, ledger.RetainUsage); n != 0 {
		t.Errorf("pruned before its time: got %d leaves", n)
	}
	f.Advance(2*oneDay + 2*time.Hour)
	// As long as no majority of clocks says so, nobody knows that two days have passed.
	if r := f.Apply(&ledger.Command{Type: ledger.CommandPrune, Tenant: f.Tenant, Class: ledger.RetainUsage}).(ledger.PruneResult); !r.Uncertain || r.Pruned != 0 {
		t.Errorf("prune at an uncertain time: got %+v", r)
	}
	if got := due(t, f); len(got) != 0 {
		t.Errorf("due at an uncertain time: got %v, want nothing that would be proposed in vain", got)
	}
	f.Certify()
	f.Seal()
	young := f.Accepted(f.Submit(usage())...)
	if got := due(t, f); len(got) != 1 || got[0] != ledger.RetainUsage {
		t.Errorf("due: got %v, want usage", got)
	}
	const want = 6*60 + 6
	if n := prune(t, f, ledger.RetainUsage); n != want {
		t.Errorf("pruned: got %d leaves, want %d", n, want)
	}
	if got := due(t, f); len(got) != 0 {
		t.Errorf("due afterwards: got %v", got)
	}
	for class := ledger.RetainApprovals; class <= ledger.RetainActivity; class++ {
		if n := prune(t, f, class); n != 0 {
			t.Errorf("%s: pruned %d leaves that nobody said may go", class, n)
		}
	}
	f.Seal()
	reopen(t, f)
	for range 300 { // the tile that the pruned leaves began becomes full, and another one begins
		f.Accepted(f.Submit(usage())...)
	}
	f.Seal()

	snap = f.Read()
	defer snap.Close()
	tn, err := snap.Tenant(f.Tenant)
	if err != nil {
		t.Fatal(err)
	}
	if root, err := snap.RootAt(f.Slot, before.Size); err != nil || root != before.Root {
		t.Errorf("root of before: got %x, %v, want %x", root, err, before.Root)
	}
	// What went: a typed answer says from where on the log is whole, and which leaf says so.
	var gone *ledger.PrunedError
	if _, err := snap.Event(f.Slot, first); !errors.As(err, &gone) || gone.Since != last+1 {
		t.Errorf("read of a pruned leaf: got %v, want since %d", err, last+1)
	}
	said := f.Stored(gone.Leaf)
	var body ledger.PrunedBody
	if err := canon.Unmarshal(said.Payload, &body); err != nil || said.Leaf.Kind != ledger.KindPruned || body.Class != ledger.RetainUsage ||
		body.Pruned != want || body.To <= last {
		t.Errorf("leaf of the act: got %s %+v, %v", said.Leaf.Kind, body, err)
	}
	if _, err := snap.EventProof(tn, first, f.Anchor()); !errors.Is(err, ledger.ErrPruned) {
		t.Errorf("proof of a pruned leaf: got %v, want ErrPruned", err)
	}
	if err := snap.Leaves(f.Slot, 0, before.Size, func(uint64, []byte) error { return nil }); !errors.Is(err, ledger.ErrPruned) {
		t.Errorf("read of a range: got %v, want ErrPruned", err)
	}
	// Left are 301 young events, and by the authority: itself, the retention, the service, six humans.
	for table, want := range map[ledger.Table]int{ledger.TableSigs: 310, ledger.TableRequests: 310, ledger.TablePayloads: 311, ledger.TableCites: 0} {
		if n := rowsOf(t, f, table); n != want {
			t.Errorf("rows of table %#x: got %d, want %d", byte(table), n, want)
		}
	}
	// What stays.
	identity := uint64(0)
	for _, q := range []ledger.Query{{}, {Kind: "usage"}, {Agent: svc.ID}, {Account: nhi.ID{5}}, {Key: svc.Key.Public().ID()}, {FromIndex: 3, NewestFirst: true}} {
		n := 0
		for {
			page, err := snap.List(f.Slot, q)
			if err != nil {
				t.Fatal(err)
			}
			for _, e := range page.Events {
				if e.Leaf.Kind == "usage" && e.Index < young.Index {
					t.Errorf("list %+v: leaf %d is there", q, e.Index)
				}
				if e.Leaf.Kind == "usage" {
					n++
				} else if e.Leaf.Kind == registry.KindRegister {
					identity = e.Index
				}
			}
			if q.Cursor = page.Next; q.Cursor == "" {
				break
			}
		}
		if n != 301 {
			t.Errorf("list %+v: got %d usage leaves, want 301", q, n)
		}
	}
	for _, i := range []uint64{identity, young.Index, young.Index + 200} {
		verified(t, f, i)
	}
	// Completeness begins where the log is whole.
	var file bytes.Buffer
	err = snap.WriteCompleteness(&file, tn, ledgertest.Start.UnixNano(), snapTime(t, snap), f.Anchor(), true, nil)
	if !errors.As(err, &gone) || gone.Time == 0 || file.Len() != 0 {
		t.Fatalf("completeness of all: got %v with %d bytes, want a time to begin at", err, file.Len())
	}
	if err := snap.WriteCompleteness(&file, tn, gone.Time, snapTime(t, snap), f.Anchor(), true, nil); err != nil {
		t.Fatal(err)
	}
	if _, err := verify.VerifyAny(&file, f.Trust(), verify.Options{}); err != nil {
		t.Errorf("completeness since %d: %v", gone.Since, err)
	}
	// Scrubbing finds the hashes of what is gone in the tiles.
	if r, err := f.Log.Scrub(t.Context(), 1<<40); err != nil || r.Leaves == 0 {
		t.Errorf("scrub: got %+v, %v", r, err)
	}
	// A replay of what is gone does not count again.
	for _, r := range f.SubmitSigned(f.Tenant, 60, old) {
		if r.State != ledger.Invalid || !errors.Is(r.Err, ledger.ErrReplay) {
			t.Fatalf("replay: got %s, %v, want ErrReplay", r.State, r.Err)
		}
	}
}

// snapTime is the time of the last epoch.
func snapTime(t *testing.T, s *ledger.Snapshot) int64 {
	t.Helper()
	_, leaf, err := s.SpineLeaf(s.Epoch())
	if err != nil {
		t.Fatal(err)
	}
	return leaf.Time
}

func rowsOf(t *testing.T, f *ledgertest.Fixture, table ledger.Table) int {
	t.Helper()
	n, err := f.Log.CountSlot(table, f.Slot)
	if err != nil {
		t.Fatal(err)
	}
	return n
}

// reopen closes the log, with everything flushed, and opens it again.
func reopen(t *testing.T, f *ledgertest.Fixture) {
	t.Helper()
	if err := errors.Join(f.Log.Sync(), f.Log.Close()); err != nil {
		t.Fatal(err)
	}
	f.Log = f.Open(f.Config)
}

// TestRetentionRefuses shows who may say how long things are kept, and that floors and legal holds stand above it.
func TestRetentionRefuses(t *testing.T) {
	f := ledgertest.NewWith(t, ledgertest.Options{Kinds: usageKinds(&counter{}), Level: 2})
	svc := f.Register("service", registry.Service)
	other := f.CreateTenant(ledgertest.ID("other"), "other authority", "other token")
	set := func(by *ledgertest.Identity, class ledger.RetentionClass, days uint64) []ledger.EventResult {
		return f.Submit(f.Event(by, ledger.KindRetentionSet, &ledger.RetentionBody{Classes: []ledger.ClassDays{{Class: class, Days: days}}}))
	}
	f.Want(verify.OutcomeUnauthorized, set(svc, ledger.RetainUsage, 1000)...)
	if r := set(other, ledger.RetainUsage, 1000)[0]; r.State != ledger.Invalid {
		t.Errorf("another tenant's authority: got %s", r.State)
	}
	short := f.Want(verify.OutcomeLimit, set(f.Authority, ledger.RetainUsage, 10)...)
	var floor ledger.FloorRefusal
	if err := canon.Unmarshal(short.Detail, &floor); err != nil || floor.Floor != 90 || floor.Class != ledger.RetainUsage {
		t.Errorf("below the floor: got %+v, %v, want 90 days", floor, err)
	}
	f.Accepted(set(f.Authority, ledger.RetainUsage, 90)...)
	terms := func(days uint64) {
		f.Accepted(f.Submit(f.SystemEvent(f.Admin, ledger.KindRetentionTerms, &ledger.TermsBody{
			Floors: []ledger.ClassDays{{Class: ledger.RetainUsage, Days: days}}, LogDays: 1, BackupDays: 1,
		}))...)
	}
	for range 10 {
		f.Accepted(f.Submit(f.Event(svc, "usage", countBody{N: 1}))...)
	}
	later(f, 91*oneDay)
	// A floor that is raised later holds for everybody.
	terms(100)
	if n := prune(t, f, ledger.RetainUsage); n != 0 || len(due(t, f)) != 0 {
		t.Errorf("below a raised floor: pruned %d leaves, due %v", n, due(t, f))
	}
	later(f, 10*oneDay)
	hold := &ledger.HoldBody{ID: nhi.ID{1}, Reason: "case 17"}
	system := &ledger.HoldBody{ID: nhi.ID{2}, Tenant: f.Tenant, Reason: "order 4"}
	f.Want(verify.OutcomeUnauthorized, f.Submit(f.Event(svc, ledger.KindHoldSet, hold))...)
	f.Want(verify.OutcomeNotFound, f.Submit(f.Event(f.Authority, ledger.KindHoldSet, system))...)
	f.Accepted(f.Submit(f.Event(f.Authority, ledger.KindHoldSet, hold))...)
	f.Want(verify.OutcomeExists, f.Submit(f.Event(f.Authority, ledger.KindHoldSet, hold))...)
	f.Accepted(f.Submit(f.SystemEvent(f.Admin, ledger.KindHoldSet, system))...)
	s := f.Read()
	tn, err := s.Tenant(f.Tenant)
	if err != nil {
		t.Fatal(err)
	}
	if holds, err := s.Holds(tn); err != nil || len(holds) != 2 || holds[0].Reason != "case 17" || !holds[1].System {
		t.Errorf("holds: got %+v, %v", holds, err)
	}
	s.Close()
	try := func() ledger.PruneResult {
		return f.Apply(&ledger.Command{Type: ledger.CommandPrune, Tenant: f.Tenant, Class: ledger.RetainUsage}).(ledger.PruneResult)
	}
	if r := try(); r.Held == nil || r.Held.Hold != hold.ID || r.Pruned != 0 || len(due(t, f)) != 0 {
		t.Errorf("prune under a hold: got %+v, due %v", r, due(t, f))
	}
	erase := f.Want(verify.OutcomeFrozen, f.Submit(f.Event(f.Authority, registry.KindErase, &registry.EraseBody{Index: 1}))...)
	var refused ledger.HoldRefusal
	if err := canon.Unmarshal(erase.Detail, &refused); err != nil || refused.Hold != hold.ID || refused.System {
		t.Errorf("erase under a hold: got %+v, %v, want the hold", refused, err)
	}
	f.Accepted(f.Submit(f.Event(f.Authority, ledger.KindHoldRelease, &ledger.HoldBody{ID: hold.ID}))...)
	f.Want(verify.OutcomeNotFound, f.Submit(f.Event(f.Authority, ledger.KindHoldRelease, &ledger.HoldBody{ID: system.ID}))...)
	if r := try(); r.Held == nil || r.Held.Hold != system.ID || !r.Held.System {
		t.Errorf("prune under the admins' hold: got %+v", r)
	}
	f.Accepted(f.Submit(f.SystemEvent(f.Admin, ledger.KindHoldRelease, &ledger.HoldBody{ID: system.ID, Tenant: f.Tenant}))...)
	if r := try(); r.Pruned != 10 {
		t.Errorf("prune after the holds: got %+v, want 10 leaves", r)
	}
}

// TestRetentionBeginsAtItsLevel shows that a ledger of level 1 knows nothing of it.
func TestRetentionBeginsAtItsLevel(t *testing.T) {
	f := ledgertest.New(t)
	body := &ledger.RetentionBody{Classes: []ledger.ClassDays{{Class: ledger.RetainUsage, Days: 1000}}}
	if r := f.Submit(f.Event(f.Authority, ledger.KindRetentionSet, body))[0]; r.State != ledger.Invalid || !errors.Is(r.Err, ledger.ErrUnknownKind) {
		t.Errorf("retention at level 1: got %s, %v, want an unknown kind", r.State, r.Err)
	}
	if r := f.Apply(&ledger.Command{Type: ledger.CommandPrune, Tenant: f.Tenant, Class: ledger.RetainUsage}).(ledger.PruneResult); r != (ledger.PruneResult{}) {
		t.Errorf("prune at level 1: got %+v", r)
	}
	f.Apply(&ledger.Command{Type: ledger.CommandActivate, Active: 2})
	f.Accepted(f.Submit(f.Event(f.Authority, ledger.KindRetentionSet, body))...)
}

// TestOpenLeavesAreNotPruned shows that a leaf stays as long as something that it began is open, and goes once that is closed.
func TestOpenLeavesAreNotPruned(t *testing.T) {
	kinds := usageKinds(&counter{})
	// Open is whatever account has an odd counter.
	kinds[0].Open = func(v ledger.View, leaf *verify.Leaf, payload []byte) bool {
		ev, err := nhi.DecodeEvent(payload)
		return err == nil && counted(v, ev.Account)%2 == 1
	}
	f := retain(t, kinds, nil)
	svc := f.Register("service", registry.Service)
	usage := func(account byte) ledger.EventResult {
		s := f.Event(svc, "usage", countBody{N: 1})
		s.Event.Account = nhi.ID{account}
		return f.Accepted(f.Submit(s)...)
	}
	open := usage(1)
	usage(2)
	usage(2)
	later(f, 3*oneDay)
	if n := prune(t, f, ledger.RetainUsage); n != 2 {
		t.Errorf("pruned: got %d leaves, want 2", n)
	}
	f.Seal()
	verified(t, f, open.Index)
	later(f, 3*oneDay)
	if n := prune(t, f, ledger.RetainUsage); n != 0 {
		t.Errorf("pruned while it is open: got %d leaves", n)
	}
	if got := due(t, f); len(got) != 0 {
		t.Errorf("due while it is open: got %v", got)
	}
	usage(1) // closes it
	if got := due(t, f); len(got) != 1 {
		t.Errorf("due once it is closed: got %v", got)
	}
	if n := prune(t, f, ledger.RetainUsage); n != 1 {
		t.Errorf("pruned once it is closed: got %d leaves, want 1", n)
	}
	s := f.Read()
	defer s.Close()
	if _, err := s.Event(f.Slot, open.Index); !errors.Is(err, ledger.ErrPruned) {
		t.Errorf("read: got %v, want ErrPruned", err)
	}
}

// TestOpenLeavesBeyondOneStepAreFound shows that a leaf that is closed by now comes due, and goes, however many open ones a step must
// look at before it.
func TestOpenLeavesBeyondOneStepAreFound(t *testing.T) {
	kinds := usageKinds(&counter{})
	kinds[0].Open = func(v ledger.View, leaf *verify.Leaf, payload []byte) bool {
		ev, err := nhi.DecodeEvent(payload)
		return err == nil && counted(v, ev.Account)%2 == 1
	}
	f := retain(t, kinds, nil)
	svc := f.Register("service", registry.Service)
	usage := func(i int) {
		s := f.Event(svc, "usage", countBody{N: 1})
		s.Event.Account = nhi.ID{1, byte(i), byte(i >> 8)}
		f.Accepted(f.Submit(s)...)
	}
	for i := range 2*ledger.MaxPruneOpen + 20 {
		usage(i)
	}
	later(f, 3*oneDay)
	if n := prune(t, f, ledger.RetainUsage); n != 0 {
		t.Fatalf("pruned while they are open: got %d leaves", n)
	}
	for _, i := range []int{2*ledger.MaxPruneOpen + 10, 3, ledger.MaxPruneOpen + 10} {
		usage(i) // closes it
		pruned, steps := uint64(0), 0
		for ; len(due(t, f)) > 0 && steps < 10; steps++ {
			pruned += prune(t, f, ledger.RetainUsage)
		}
		if pruned != 1 || len(due(t, f)) != 0 {
			t.Errorf("once number %d is closed: got %d leaves in %d steps, due %v, want 1", i, pruned, steps, due(t, f))
		}
	}
}

// TestPruningDoesNotDependOnBatches shows that a node that applies everything in one call, one that applies command by command,
// and one that loses what it had not flushed come to the same rows.
func TestPruningDoesNotDependOnBatches(t *testing.T) {
	f := retain(t, usageKinds(&counter{}), nil)
	svc := f.Register("service", registry.Service)
	long := func(kind string) ledgertest.Signed { return f.Event(svc, kind, countBody{N: 1}) }
	var stay []uint64
	for range 3 {
		// A batch of which some leaves go and some stay: its signature stays with them.
		r := f.SubmitBatch(long("usage"), long("plain"), long("usage"))
		f.Accepted(r...)
		stay = append(stay, r[1].Index)
	}
	f.Seal()
	later(f, 3*oneDay)
	f.Accepted(f.SubmitBatch(long("usage"), long("usage"))...)
	if n := prune(t, f, ledger.RetainUsage); n != 6 {
		t.Fatalf("pruned: got %d leaves, want 6", n)
	}
	f.Seal()
	later(f, 3*oneDay)
	f.Accepted(f.Submit(long("usage"))...)
	if n := prune(t, f, ledger.RetainUsage); n != 2 {
		t.Fatalf("pruned: got %d leaves, want 2", n)
	}
	f.Seal()
	for _, i := range stay {
		verified(t, f, i)
	}
	if r, err := f.Log.Scrub(t.Context(), 1<<40); err != nil || r.Heads == 0 {
		t.Errorf("scrub: got %+v, %v", r, err)
	}
	want, err := f.Log.Rows()
	if err != nil {
		t.Fatal(err)
	}
	for _, n := range []int{1, 3, len(f.Entries)} {
		other := f.Open(func() ledger.Config { c := f.Config; c.Dir = fmt.Sprintf("state %d", n); return c }())
		for done := 0; done < len(f.Entries); done += n {
			if _, err := other.Apply(f.Entries[done:min(done+n, len(f.Entries))]); err != nil {
				t.Fatal(err)
			}
		}
		got, err := other.Rows()
		if err != nil {
			t.Fatal(err)
		}
		if diff := cmp.Diff(want, got); diff != "" {
			t.Errorf("%d commands at once (-want +got):\n%s", n, diff)
		}
	}
}

// TestPruningGivesRoomBack measures that the disk gets smaller once what was pruned is given back.
func TestPruningGivesRoomBack(t *testing.T) {
	dir := t.TempDir()
	f := retain(t, usageKinds(&counter{}), func(c *ledger.Config) { c.Dir, c.FS, c.MemTableSize = dir, nil, 1<<20 })
	svc := f.Register("service", registry.Service)
	const n = 600
	for range n {
		f.Accepted(f.Submit(f.Event(svc, "usage", countBody{N: 1}))...)
	}
	f.Seal()
	if err := f.Log.CompactAll(t.Context()); err != nil {
		t.Fatal(err)
	}
	before := bytesIn(t, dir)
	later(f, 3*oneDay)
	if got := prune(t, f, ledger.RetainUsage); got != n {
		t.Fatalf("pruned: got %d leaves, want %d", got, n)
	}
	if k, err := f.Log.Reclaim(t.Context()); err != nil || k != 1 {
		t.Fatalf("reclaim: got %d, %v, want one tenant", k, err)
	}
	shrunk(t, dir, before)
	if f.Log.Reclaimed() == 0 {
		t.Error("nothing was counted as given back")
	}
	if k, err := f.Log.Reclaim(t.Context()); err != nil || k != 0 {
		t.Errorf("second reclaim: got %d, %v, want nothing to do", k, err)
	}
}

// TestRoomComesBackAfterARestart shows that what was pruned before a node stopped gives its room back in a tenant that stays quiet.
func TestRoomComesBackAfterARestart(t *testing.T) {
	dir := t.TempDir()
	f := retain(t, usageKinds(&counter{}), func(c *ledger.Config) { c.Dir, c.FS, c.MemTableSize = dir, nil, 1<<20 })
	f.CreateTenant(ledgertest.ID("other"), "other authority", "other token") // of which nothing goes
	svc := f.Register("service", registry.Service)
	const n = 600
	for range n {
		f.Accepted(f.Submit(f.Event(svc, "usage", countBody{N: 1}))...)
	}
	f.Seal()
	if err := f.Log.CompactAll(t.Context()); err != nil {
		t.Fatal(err)
	}
	before := bytesIn(t, dir)
	later(f, 3*oneDay)
	if got := prune(t, f, ledger.RetainUsage); got != n {
		t.Fatalf("pruned: got %d leaves, want %d", got, n)
	}
	reopen(t, f)
	for _, want := range []int{1, 0} {
		if k, err := f.Log.Reclaim(t.Context()); err != nil || k != want {
			t.Errorf("reclaim: got %d, %v, want %d", k, err, want)
		}
	}
	shrunk(t, dir, before)
}

// shrunk waits until a store takes at most a third of what it took before: it deletes files a moment after it has replaced
// them, and may have begun of itself.
func shrunk(t *testing.T, dir string, before int64) {
	t.Helper()
	after := bytesIn(t, dir)
	for end := time.Now().Add(time.Minute); after > before/3 && time.Now().Before(end); after = bytesIn(t, dir) {
		time.Sleep(10 * time.Millisecond)
	}
	if t.Logf("%d bytes before, %d after", before, after); after > before/3 {
		t.Errorf("bytes on disk: got %d of %d, want at most a third", after, before)
	}
}

// bytesIn adds up the files of a store but its manifest and options.
func bytesIn(t *testing.T, dir string) (n int64) {
	t.Helper()
	entries, err := os.ReadDir(dir)
	if err != nil {
		t.Fatal(err)
	}
	for _, e := range entries {
		if ext := filepath.Ext(e.Name()); ext != ".sst" && ext != ".blob" {
			continue
		}
		if info, err := e.Info(); err == nil {
			n += info.Size()
		}
	}
	return n
}
