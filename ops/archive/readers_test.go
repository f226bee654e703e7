package archive_test

import (
	"context"
	"log/slog"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"github.com/creto-systems/creto/internal/bucket"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/audit"
	"github.com/creto-systems/creto/ledger/ledgertest"
	"github.com/creto-systems/creto/meter"
	"github.com/creto-systems/creto/meter/recall"
	"github.com/creto-systems/creto/nhi/registry"
	"github.com/creto-systems/creto/ops/archive"
)

func TestNewAuditorSkipsEvictedEvents(t *testing.T) {
	w := newWorld(t)
	w.work(2)
	w.pass(11 * day)
	w.mustSettle()
	w.Seal()
	w.restart()
	w.bucket.fail = func(string, string) bool { return true }
	auditor := must(audit.New(audit.Config{
		Log: w.Log, Key: ledgertest.NewIdentity(t, "node", registry.Node).Key, Path: filepath.Join(t.TempDir(), "audit"),
		Published: func() (epoch uint64) {
			w.read(func(s *ledger.Snapshot) { epoch = s.Epoch() })
			return epoch
		},
		Now: time.Now, Logger: slog.New(slog.DiscardHandler),
	}))
	must(auditor.Step(t.Context()))
	if got := auditor.Status(); got != (audit.Status{}) {
		t.Errorf("got %+v, want no statement about the evicted epochs", got)
	}
	w.Submit(w.event(0, "usage"))
	w.Seal()
	must(auditor.Step(t.Context()))
	if got := auditor.Status(); got.Leaves != 1 || got.From != got.To {
		t.Errorf("got %+v, want the one new epoch", got)
	}
}

func TestLeaseRecallsNeedNoBucket(t *testing.T) {
	w := newWorld(t)
	w.Accepted(w.Submit(w.event(0, "quota.writeoff"))...)
	w.pass(11 * day)
	w.mustSettle()
	w.bucket.fail = func(string, string) bool { return true }
	follower := recall.NewHub(meter.New()).Follow(recall.Holder{Tenant: w.Tenant, ID: w.agents[0].ID})
	defer follower.Close()
	w.read(func(s *ledger.Snapshot) {
		if _, _, err := follower.Look(s); err != nil || w.status().Evicted != 1 {
			t.Errorf("got %v with %+v, want one evicted event and no error", err, w.status())
		}
	})
}

type hangingBucket struct {
	bucket.Bucket
	hangs bool
}

func (*hangingBucket) String() string { return "s3://test" }

func (b *hangingBucket) Get(ctx context.Context, _ string, _ int64) ([]byte, error) {
	if b.hangs {
		<-ctx.Done()
	}
	return nil, ctx.Err()
}

func TestReadsFailAtOnceAfterATimeout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := &hangingBucket{hangs: true}
		r := archive.NewReader(t.Context(), b)
		want := func(wait time.Duration, fails bool) {
			t.Helper()
			began := time.Now()
			if _, err := r.Read("object"); time.Since(began) != wait || (err != nil) != fails {
				t.Errorf("got %v after %s, want failure %t after %s", err, time.Since(began), fails, wait)
			}
		}
		want(30*time.Second, true)
		want(0, true)
		b.hangs = false
		time.Sleep(time.Minute)
		want(0, false)
	})
}
