package archive_test

import (
	"bytes"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/klauspost/compress/zstd"

	"github.com/creto-systems/creto/evidence/archivecopy"
	"github.com/creto-systems/creto/internal/bucket"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/backup"
	"github.com/creto-systems/creto/ledger/ledgertest"
	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/registry"
)

func (w *world) list(s *ledger.Snapshot, q ledger.Query) (indexes []uint64) {
	for {
		page := must(s.List(w.Slot, q))
		for _, e := range page.Events {
			indexes = append(indexes, e.Index)
		}
		if q.Cursor = page.Next; q.Cursor == "" {
			return indexes
		}
	}
}

// answers returns what every way of reading gives for the first size leaves.
func (w *world) answers(size uint64, at ledger.Anchor, end int64) map[string]string {
	out := make(map[string]string)
	s := w.Read()
	defer s.Close()
	refused := verify.OutcomeLimit
	start := ledgertest.Start.UnixNano()
	for i, q := range []ledger.Query{
		{}, {Kind: "usage"}, {Kind: "approval.request"}, {Kind: registry.KindRegister}, {Agent: w.agents[0].ID}, {Human: w.people[1].ID},
		{Link: w.links[1].ID, Account: nhi.ID{2}}, {Key: w.agents[0].Key.Public().ID()}, {Outcome: &refused}, {Topic: ledger.Topic{1, 3}},
		{Agent: w.people[0].ID, Related: &ledger.Related{Links: []nhi.LinkID{w.links[1].ID}}}, {Agent: nhi.ID{9}},
		{FromTime: start + int64(9*time.Hour), ToTime: start + int64(57*time.Hour)}, {Kind: "usage", FromIndex: 100},
	} {
		for _, q.NewestFirst = range []bool{false, true} {
			for _, q.Limit = range []int{7, 1000} {
				q.ToIndex = size
				out[fmt.Sprint("query ", i, q.NewestFirst, q.Limit)] = fmt.Sprint(w.list(s, q))
			}
		}
	}
	var all []uint64
	for index := range size {
		e := must(s.Event(w.Slot, index))
		out[fmt.Sprint("event ", index)] = fmt.Sprint(e.Raw, e.Payload, e.Detail, e.Position, e.Addenda)
		out[fmt.Sprint("proof ", index)] = fmt.Sprint(sha256.Sum256(must(must(s.EventProof(w.tenant, index, at)).Encode())))
		out[fmt.Sprint("time ", index)] = fmt.Sprint(must(s.IndexAt(w.Slot, e.Leaf.Time)), must(s.IndexAt(w.Slot, e.Leaf.Time+1)))
		r, ok := must(s.View(w.tenant)).Leaf(index)
		out[fmt.Sprint("view ", index)] = fmt.Sprint(ok, r.Event, r.Detail)
		all = append(all, index)
	}
	var export, walked bytes.Buffer
	wants := func(*verify.Leaf) bool { return true }
	err := errors.Join(
		s.WriteCompleteness(&export, w.tenant, start, end, at, true, nil),
		s.Walk(w.Slot, 3, size-3, wants, func(l *verify.Leaf, payload, detail []byte) error {
			fmt.Fprint(&walked, l.Index, payload, detail)
			return nil
		}),
		s.WalkIndices(w.Slot, all, wants, func(_ int, _ *verify.Leaf, raw, payload []byte) error {
			fmt.Fprint(&walked, raw, payload)
			return nil
		}))
	if err != nil {
		w.t.Fatal(err)
	}
	out["export"], out["walks"] = fmt.Sprint(sha256.Sum256(export.Bytes())), fmt.Sprint(sha256.Sum256(walked.Bytes()))
	return out
}

// recordAnswers returns a check that the log so far still reads the same.
func (w *world) recordAnswers() func(when string) {
	end := w.Seal().Time
	w.Submit(w.event(0, "usage"))
	end = max(end, w.Seal().Time)
	size, at := w.status().Size, w.Anchor()
	want := w.answers(size, at, end)
	return func(when string) {
		w.t.Helper()
		for name, got := range w.answers(size, at, end) {
			if got != want[name] {
				w.t.Fatalf("%s: %s: got %.300s, want %.300s", when, name, got, want[name])
			}
		}
	}
}

func (w *world) wantReplayable() {
	w.t.Helper()
	config := w.Config
	config.Dir, config.Archive = w.t.Name()+" replica", nil // Apply never reads the bucket
	replica := w.Open(config)
	must(replica.Apply(w.Entries))
	other := must(replica.Read())
	defer other.Close()
	w.read(func(s *ledger.Snapshot) {
		if s.StateHash() != other.StateHash() {
			w.t.Error("a replica without the bucket has another state")
		}
	})
}

func TestEvictedHistoryReadsTheSame(t *testing.T) {
	w := newWorld(t)
	w.work(4)
	wantSame := w.recordAnswers()
	w.pass(8*day + time.Hour)
	w.mustSettle()
	half := w.status()
	if half.Evicted == 0 || half.EvictedTo >= half.To {
		t.Fatalf("got %+v, want only the older days evicted", half)
	}
	wantSame("partly evicted")

	w.pass(3 * day)
	w.mustSettle()
	withOpen := w.status().Evicted
	w.Submit(w.event(0, "sandbox.report"))
	w.mustSettle()
	if got := w.status().Evicted - withOpen; got != 12 {
		t.Errorf("got %d events evicted after the claims closed, want 12", got)
	}
	w.restart()
	wantSame("evicted")
	w.wantCleanCopy()
	w.wantReplayable()
	must(w.Log.Scrub(t.Context(), 1<<40))

	w.Restore(w.Backup())
	w.read(func(s *ledger.Snapshot) {
		must(backup.CheckEvents(s))
		if got := len(w.list(s, ledger.Query{Kind: "sandbox.claim"})); got != 12 {
			t.Errorf("got %d claims after a restore, want 12", got)
		}
	})
}

func TestIdleTenantGetsNoNewSegments(t *testing.T) {
	w := newWorld(t)
	w.work(1)
	w.mustSettle()
	before := len(w.objects(""))
	w.pass(20 * day)
	w.mustSettle()
	if got := len(w.objects("")); before == 0 || got != before {
		t.Errorf("got %d objects, want the earlier %d", got, before)
	}
}

func TestReadsWithoutTheBucket(t *testing.T) {
	w := newWorldAt(t, level.Archive) // it reads signatures with their events
	w.work(6)
	request := w.request(0)
	w.pass(11 * day)
	w.mustSettle()
	recent := w.Accepted(w.Submit(w.event(0, "approval.request"))...).Index
	w.restart()
	at := w.Anchor()
	w.read(func(s *ledger.Snapshot) {
		w.bucket.gets = 0
		must(s.EventProof(w.tenant, 200, at))
		if w.bucket.gets < 1 || w.bucket.gets > 3 {
			t.Errorf("an old proof read %d objects, want 1 to 3", w.bucket.gets)
		}
		w.bucket.fail = func(string, string) bool { return true }
		must(s.Event(w.Slot, recent))
		must(s.IndexAt(w.Slot, ledgertest.Start.Add(2*day).UnixNano()))
		w.list(s, ledger.Query{Kind: registry.KindRegister, FromTime: ledgertest.Start.Add(time.Hour).UnixNano()})
		w.list(s, ledger.Query{Agent: nhi.ID{9}})
		_, eventErr := s.Event(w.Slot, 20)
		_, signatureErr := s.Event(w.Slot, request)
		_, listErr := s.List(w.Slot, ledger.Query{Kind: "usage"})
		for name, err := range map[string]error{"event": eventErr, "signature": signatureErr, "list": listErr} {
			if !errors.Is(err, ledger.ErrArchive) || errors.Is(err, ledger.ErrNotFound) {
				t.Errorf("%s: got %v, want ErrArchive", name, err)
			}
		}
	})
}

// Each operation of a leader fails once, and a new leader continues with a longer log.
func TestLeaderChangeAtEveryStep(t *testing.T) {
	w := newWorld(t)
	for step, failed := 0, true; failed; step++ {
		w.Submit(w.event(0, "usage"), w.event(1, "approval.request"))
		w.pass(2 * time.Hour)
		calls := 0
		w.bucket.fail = func(string, string) bool { calls++; return calls > step }
		failed = w.settle() != nil
		w.bucket.fail = nil
		w.Submit(w.event(0, "usage"))
		w.pass(2 * time.Hour)
		w.newLeader()
		w.mustSettle()
		if st := w.status(); st.Waiting != 0 || st.Planned != 0 || !failed && step < 10 {
			t.Fatalf("step %d: got %+v, failed %t", step, st, failed)
		}
	}
	w.wantCleanCopy()
}

func TestEventsStayUntilTheArchiveIsVerified(t *testing.T) {
	w := newWorld(t)
	w.work(1)
	wantSame := w.recordAnswers()
	w.bucket.damage = func(_ string, object []byte) []byte { return object[:len(object)-1] }
	if err := w.settle(); err == nil || w.status().To != 0 {
		t.Fatalf("got %v and %+v after a damaged upload", err, w.status())
	}
	w.bucket.damage = nil
	w.mustSettle()

	part := w.objects(".usage.zst")[0]
	overwrite(part, []byte("changed"))
	w.pass(12 * day)
	err := w.settle()
	if err == nil || !strings.Contains(err.Error(), filepath.Base(part)) || w.status().Evicted != 0 || w.archiver.Status().Err == nil {
		t.Fatalf("got %v and %+v with a changed object", err, w.status())
	}
	_ = os.Remove(part)
	w.mustSettle()
	if w.status().Evicted == 0 || w.archiver.Status().Err != nil {
		t.Errorf("got %+v after the object was deleted", w.status())
	}
	wantSame("uploaded again")
	w.wantCleanCopy()

	w.restart()
	overwrite(part, []byte("changed"))
	w.read(func(s *ledger.Snapshot) {
		if _, err := s.List(w.Slot, ledger.Query{Kind: "usage"}); !errors.Is(err, ledger.ErrArchive) {
			t.Errorf("got %v from a changed object", err)
		}
	})
}

func TestAnotherBucketIsRefused(t *testing.T) {
	w := newWorld(t)
	w.work(2)
	w.mustSettle()
	_ = os.RemoveAll(filepath.Join(w.dir, w.Tenant.String()))
	w.newLeader()
	if err := w.settle(); err == nil || !strings.Contains(err.Error(), "same archive") {
		t.Errorf("got %v", err)
	}
}

func TestVerifyNamesEveryMissingOrChangedObject(t *testing.T) {
	w := newWorld(t)
	w.work(3)
	w.mustSettle()
	for _, path := range w.objects("") {
		tenantDir := filepath.Join(w.dir, w.Tenant.String())
		if archivecopy.Enclosing(path) != tenantDir || archivecopy.Enclosing(filepath.Dir(path)) != tenantDir || archivecopy.Enclosing(tenantDir) != "" {
			t.Errorf("%s: want the tenant's directory for the object and its day", path)
		}
		original := must(os.ReadFile(path))
		changes := map[string][]byte{"missing": nil, "empty": {}, "longer": append(bytes.Clone(original), 0)}
		for i := range 8 {
			changed := bytes.Clone(original)
			changed[i*(len(changed)-1)/7] ^= 1
			changes[fmt.Sprint("bit ", i)] = changed
		}
		for name, content := range changes {
			if overwrite(path, content); content == nil {
				_ = os.Remove(path)
			}
			if r, err := w.verifyCopy(); err == nil || r.OK || !strings.Contains(err.Error(), filepath.Base(path)) || strings.Contains(err.Error(), "more)") {
				t.Errorf("%s, %s: got %v", filepath.Base(path), name, err)
			}
		}
		overwrite(path, original)
	}
	w.wantCleanCopy()
	w.LogKey = slices.Clone(w.NodeEd)
	w.Genesis.LogKey = w.VKey(verify.SpineOrigin(ledgertest.Cluster))
	if r, _ := w.verifyCopy(); r.OK || r.Failure.ExitCode != verify.ExitUntrusted {
		t.Errorf("got %+v under another log key", r.Failure)
	}
}

func TestErasableDataStaysOnTheNodes(t *testing.T) {
	w := newWorld(t)
	request := w.request(0)
	w.pass(11 * day)
	w.mustSettle()
	var ciphertext []byte
	w.read(func(s *ledger.Snapshot) {
		ciphertext = must(s.Addenda(w.Slot, request))[0].Ciphertext
		if _, err := s.Signature(w.Slot, must(s.Event(w.Slot, request)).Leaf.Signature); err == nil {
			t.Error("the node still has the signature")
		}
	})
	for _, path := range w.objects(".zst") {
		frames := must(must(zstd.NewReader(nil)).DecodeAll(must(os.ReadFile(path)), nil))
		if bytes.Contains(frames, ciphertext) || bytes.Contains(frames, []byte(secret)) {
			t.Errorf("%s has the addendum", path)
		}
	}
	if r := w.Apply(&ledger.Command{Type: ledger.CommandDispute, Tenant: w.Tenant, Index: request}).(ledger.DisputeResult); r.Refused == nil {
		t.Error("a dispute voided an event whose signature is in the archive")
	}
	job := w.Accepted(w.Submit(w.Event(w.Authority, ledger.KindEraseSubject, &ledger.EraseSubjectBody{Subject: w.people[0].ID}))...).Index
	w.Apply(&ledger.Command{Type: ledger.CommandErase, Tenant: w.Tenant, Job: job})
	if e := w.Stored(request); e.Erased == nil || e.Addenda != 0 {
		t.Errorf("got %+v after the erasure", e)
	}
}

func TestEvictedEventCannotBeReplayed(t *testing.T) {
	w := newWorld(t)
	envelope := w.Sign(w.event(0, "approval.request"))
	w.Accepted(w.SubmitSigned(w.Tenant, 1, envelope)...)
	w.pass(11 * day)
	w.mustSettle()
	if r := w.SubmitSigned(w.Tenant, 1, envelope)[0]; !errors.Is(r.Err, ledger.ErrReplay) {
		t.Errorf("got %+v", r)
	}
	late := w.event(0, "approval.request")
	late.Event.ClientTime -= int64(8 * day)
	w.Accepted(w.Submit(late)...)
}

func TestRetentionDeletesObjects(t *testing.T) {
	for _, class := range ledger.RetentionClasses() {
		for _, days := range []uint64{5, 20} { // before and after eviction
			t.Run(fmt.Sprint(class, days), func(t *testing.T) {
				w := newWorld(t)
				w.keep(class, days)
				w.work(2)
				kind := map[ledger.RetentionClass]string{1: "usage", 2: "approval.request", 3: "sandbox.claim"}[class]
				var events []uint64
				w.read(func(s *ledger.Snapshot) { events = w.list(s, ledger.Query{Kind: kind}) })
				hold := &ledger.HoldBody{ID: nhi.ID{1}}
				w.mustSettle()
				if days == 20 {
					w.Accepted(w.Submit(w.Event(w.Authority, ledger.KindHoldSet, hold))...)
					w.pass(30 * day)
					w.mustSettle()
					w.read(func(s *ledger.Snapshot) {
						if got := w.list(s, ledger.Query{Kind: kind}); !slices.Equal(got, events) || w.status().Evicted == 0 {
							t.Fatalf("got %d of %d events under a hold", len(got), len(events))
						}
					})
					w.Accepted(w.Submit(w.Event(w.Authority, ledger.KindHoldRelease, hold))...)
				}
				for range 2 {
					w.pass(6 * day)
					w.mustSettle()
				}
				if left := w.objects("." + class.String() + ".zst"); len(left) > 0 {
					t.Errorf("got %q, want them deleted", left)
				}
				if class == ledger.RetainActivity { // open claims stay whole on the nodes
					w.Stored(events[0])
					w.Submit(w.event(0, "sandbox.report"))
					w.mustSettle()
				}
				w.read(func(s *ledger.Snapshot) {
					for _, index := range events {
						if _, err := s.Event(w.Slot, index); !errors.Is(err, ledger.ErrPruned) {
							t.Fatalf("event %d: got %v, want ErrPruned", index, err)
						}
					}
					if got := must(s.Retention(w.tenant))[class-1].Pruned; got != uint64(len(events)) {
						t.Errorf("got %d pruned, want %d", got, len(events))
					}
					if got, want := len(w.list(s, ledger.Query{})), int(w.status().Size)-len(events); got != want {
						t.Errorf("got %d events, want %d", got, want)
					}
				})
				w.wantCleanCopy()
				w.wantReplayable()
				must(w.Log.Scrub(t.Context(), 1<<40))
			})
		}
	}
}

func TestLockLongerThanRetentionIsRefused(t *testing.T) {
	w := newWorld(t)
	w.keep(ledger.RetainUsage, 100)
	w.bucket.lock = 101
	if err := w.settle(); !errors.Is(err, ledger.ErrLockTooLong) {
		t.Errorf("got %v before a segment is due", err)
	}
	w.pass(2 * time.Hour)
	if err := w.settle(); !errors.Is(err, ledger.ErrLockTooLong) || len(w.objects("")) > 0 {
		t.Errorf("got %v and %d objects", err, len(w.objects("")))
	}
	kind, _ := w.Log.Kind(ledger.KindRetentionSet)
	for days, want := range map[uint64]error{100: ledger.ErrLockTooLong, 101: nil} {
		set := w.Event(w.Authority, kind.Name, &ledger.RetentionBody{Classes: []ledger.ClassDays{{Class: ledger.RetainUsage, Days: days}, {Class: ledger.RetainArguments, Days: 1}}})
		w.WithView(w.Tenant, func(v ledger.View) {
			if err := kind.Hold(context.Background(), v, set.Event, nil); !errors.Is(err, want) {
				t.Errorf("%d days: got %v, want %v", days, err, want)
			}
		})
	}
}

func TestEventHoldRefusesRetentionButNotArchiving(t *testing.T) {
	w := newWorld(t)
	w.keep(ledger.RetainUsage, 100)
	w.bucket.lock = bucket.EventHold
	w.pass(2 * time.Hour)
	if err := w.settle(); err != nil || len(w.objects("")) == 0 {
		t.Errorf("got %v and %d objects", err, len(w.objects("")))
	}
	err := ledger.CheckArchiveLock(bucket.EventHold, ledger.ClassDays{Class: ledger.RetainUsage, Days: 90})
	if !errors.Is(err, ledger.ErrLockTooLong) || !strings.Contains(err.Error(), "event hold") {
		t.Errorf("got %v, want a refusal that names the hold", err)
	}
}

func TestRestoreContinuesInTheSameBucket(t *testing.T) {
	w := newWorld(t)
	w.work(2)
	state := w.Backup()
	w.mustSettle()
	w.work(2)
	w.mustSettle()
	abandoned := len(w.objects(".manifest"))
	w.Restore(state)
	w.Genesis.LogKey = w.VKey(verify.SpineOrigin(ledgertest.Cluster))
	w.newLeader()
	w.pass(11 * day)
	w.mustSettle()
	r, err := w.verifyCopy()
	if got := strings.Count(strings.Join(r.NotProved, ""), "A restore leaves"); err != nil || got != abandoned || w.status().Evicted == 0 {
		t.Errorf("got %v, %d of %d abandoned segments, and %+v", err, got, abandoned, w.status())
	}
}

func TestRecallProvesAnEvictedLeaf(t *testing.T) {
	w := newWorld(t)
	results := w.Submit(w.event(0, "approval.request"), w.event(1, "approval.request"))
	index, want := results[0].Index, w.Stored(results[0].Index)
	w.pass(11 * day)
	w.mustSettle()
	var own, other string
	w.WithView(w.Tenant, func(v ledger.View) {
		own, other = must(ledger.Recall(v, index)), must(ledger.Recall(v, results[1].Index))
	})
	forged := strings.Replace(own, string(want.Detail), string([]byte{want.Detail[0], want.Detail[1], 23}), 1)
	for quotes, ok := range map[string]bool{own: true, other: false, forged: false, "": false, "junk": false} {
		w.Verdict.Quotes = quotes
		r := w.Submit(w.Event(w.Authority, "test.recall", body{index}))[0]
		if r.Outcome.Accepted() != ok || ok && !bytes.Equal(r.Detail, want.Detail) {
			t.Errorf("got %+v, want accepted %t", r, ok)
		}
	}
}

func TestUsageIDLastsUntilRetention(t *testing.T) {
	for active, want := range map[uint32]ledger.EventState{level.V7: ledger.Sequenced, level.UsageIDs: ledger.Conflict} {
		w := newWorldAt(t, active)
		w.keep(ledger.RetainUsage, 40)
		event := w.event(0, "usage")
		envelope := w.Sign(event)
		first := w.Accepted(w.SubmitSigned(w.Tenant, 1, envelope)...)
		withoutTime := func() ledger.EventState {
			event.Event.ClientTime = w.Now
			return w.Submit(event)[0].State
		}
		w.pass(12 * day)
		w.mustSettle()
		if r := w.SubmitSigned(w.Tenant, 1, envelope)[0]; w.status().Evicted == 0 || active >= level.UsageIDs && (r.State != ledger.Duplicate || r.LeafHash != first.LeafHash) {
			t.Errorf("level %d: got %+v after eviction, want the first result", active, r)
		}
		if got := withoutTime(); got != want {
			t.Errorf("level %d: a repeat with a new time is %s, want %s", active, got, want)
		}
		w.pass(45 * day)
		w.mustSettle()
		if got := withoutTime(); got != ledger.Sequenced {
			t.Errorf("level %d: the ID is %s after retention, want it free", active, got)
		}
		w.wantReplayable()
	}
}
