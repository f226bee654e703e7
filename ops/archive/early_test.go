package archive_test

import (
	"errors"
	"math"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/backup"
	"github.com/creto-systems/creto/ledger/level"
)

// unsigned counts the events, by kind, that the node has without their signatures.
func (w *world) unsigned() map[string]int {
	counts := make(map[string]int)
	w.read(func(s *ledger.Snapshot) {
		for _, index := range w.list(s, ledger.Query{}) {
			if e := must(s.Event(w.Slot, index)); e.Signature != nil && len(e.Signature.Signature) == 0 {
				counts[e.Leaf.Kind]++
			}
		}
	})
	return counts
}

func TestSignaturesLeaveFirst(t *testing.T) {
	w := newWorldAt(t, level.EarlyEviction)
	retried := w.Sign(w.event(0, "usage"))
	retry := func() ledger.EventResult {
		return w.SubmitCommand(&ledger.Command{Tenant: w.Tenant, Envelopes: [][]byte{retried}})[0]
	}
	first := retry()
	w.work(2)
	wantSame := w.recordAnswers()
	w.pass(3 * day)
	w.mustSettle()
	if st := w.status(); st.SignaturesTo != 0 {
		t.Fatalf("got %+v, want signatures kept until the audit has passed them", st)
	}

	w.audited = math.MaxUint64
	w.mustSettle()
	w.restart()
	w.bucket.gets = 0
	got := w.unsigned()
	if len(got) != 2 || got["usage"] == 0 || got["approval.request"] == 0 || w.status().Evicted != 0 || w.bucket.gets != 0 {
		t.Errorf("got %v without signatures, %+v and %d downloads; want usage and approvals, all events and none", got, w.status(), w.bucket.gets)
	}
	if again := retry(); again.State != ledger.Duplicate || again.LeafHash != first.LeafHash || string(again.Detail) != string(first.Detail) {
		t.Errorf("got %+v for a retry, want the duplicate of %+v", again, first)
	}
	wantSame("without signatures")

	w.pass(9 * day)
	w.mustSettle()
	wantSame("evicted")
	w.wantCleanCopy()
	w.wantReplayable()
	must(w.Log.Scrub(t.Context(), 1<<40))
}

func TestUpgradedClusterHasTheSameDefault(t *testing.T) {
	w := newWorldAt(t, level.EarlyEviction-1)
	w.audited = math.MaxUint64
	w.work(1)
	w.pass(3 * day)
	if r := w.Apply(&ledger.Command{Type: ledger.CommandArchive, Tenant: w.Tenant, Archive: &ledger.ArchiveStep{Op: ledger.ArchiveEvictSignatures, To: math.MaxUint64, Days: 2}}); r.(ledger.ArchiveResult).Applied {
		t.Fatal("signatures left below their feature level")
	}
	order := w.Sign(w.SystemEvent(w.Admin, ledger.KindFinalize, &ledger.FinalizeBody{Level: level.EarlyEviction}))
	w.Apply(&ledger.Command{Type: ledger.CommandActivate, Active: level.EarlyEviction, Order: order})
	w.mustSettle()
	if st := w.status(); st.SignaturesTo == 0 {
		t.Errorf("got %+v, want the signatures gone after two days, as in a new cluster", st)
	}
}

func TestLostSignaturesStopEviction(t *testing.T) {
	w := newWorldAt(t, level.EarlyEviction)
	w.audited = math.MaxUint64
	w.work(1)
	w.pass(3 * day)
	w.mustSettle()
	if err := os.Remove(w.objects(".usage.zst")[0]); err != nil {
		t.Fatal(err)
	}
	w.pass(9 * day)
	if err := w.settle(); err == nil || !strings.Contains(err.Error(), "restore it from a copy") || w.status().Evicted != 0 {
		t.Errorf("got %v and %+v, want the events kept and the object named", err, w.status())
	}
}

func TestFinishedCallsLeaveAfterTheirArguments(t *testing.T) {
	w := newWorldAt(t, level.EarlyEviction)
	w.audited = math.MaxUint64
	periods := []ledger.ClassDays{{Class: ledger.RetainApprovals, Days: 365}, {Class: ledger.RetainArguments, Days: 20}}
	w.Accepted(w.Submit(w.Event(w.Authority, ledger.KindRetentionSet, &ledger.RetentionBody{Classes: periods}))...)
	start := w.Now
	call := w.withAddendum(0, "approval.call")
	w.work(1)
	rows := func() (n int) {
		w.WithView(w.Tenant, func(v ledger.View) {
			v.Scan(tableFinished, nil, nil, false, func(_, _ []byte) bool { n++; return true })
		})
		return n
	}
	search := func(wantDownloads bool) {
		t.Helper()
		w.mustSettle()
		w.restart()
		w.bucket.gets = 0
		w.read(func(s *ledger.Snapshot) {
			got := w.list(s, ledger.Query{Kind: "approval.call", FromTime: start})
			if len(got) != 1 || got[0] != call || w.bucket.gets > 0 != wantDownloads {
				t.Errorf("got %v with %d downloads, want call %d", got, w.bucket.gets, call)
			}
		})
	}
	w.pass(19*day + 12*time.Hour) // the arguments expire, but a search of 20 days still covers the segment
	search(false)
	w.pass(2 * day)
	search(true)
	if rows() != 1 {
		t.Errorf("got %d rows of finished calls, want 1", rows())
	}
	w.wantCleanCopy()
	must(w.Log.Scrub(t.Context(), 1<<40))

	w.pass(350 * day)
	w.mustSettle()
	w.read(func(s *ledger.Snapshot) {
		if _, err := s.Event(w.Slot, call); !errors.Is(err, ledger.ErrPruned) || rows() != 0 {
			t.Errorf("got %v and %d rows, want the call pruned with its row", err, rows())
		}
	})
	w.wantReplayable()
	w.Restore(w.Backup())
	w.read(func(s *ledger.Snapshot) { must(backup.CheckEvents(s)) })
}
