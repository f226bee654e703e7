package expiry

import (
	"context"
	"errors"
	"log/slog"
	"math"
	"time"

	"github.com/creto-systems/creto/access/names"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/outbox"
	"github.com/creto-systems/creto/nhi"
)

const (
	// SurveyInterval is the time between two surveys of all tenants, by WatchConfig.Now.
	SurveyInterval = 5 * time.Minute
	// pollInterval is how often the watcher checks leadership and the clock, which can jump.
	pollInterval = 250 * time.Millisecond
)

// Totals has the number of members of all tenants, by kind and stage.
type Totals map[Kind]map[Stage]uint64

// WatchConfig names the dependencies of Watch.
type WatchConfig struct {
	Log     *ledger.Log
	Leading func() bool
	Now     func() time.Time
	// Commit signs an event as the node and waits until it is accepted.
	Commit func(ctx context.Context, tenant nhi.ID, kind string, body []byte) error
	// Surveyed receives the totals after each survey of all tenants, and when that survey began.
	Surveyed func(Totals, time.Time)
	Logger   *slog.Logger
}

type watcher struct {
	WatchConfig
	logged map[nhi.ID]int64 // when each tenant with expiring access was last logged
}

// Watch surveys all tenants until ctx ends. While its node leads, it also queues their digests.
func Watch(ctx context.Context, cfg WatchConfig) error {
	w := &watcher{cfg, make(map[nhi.ID]int64)}
	poll := time.NewTicker(pollInterval)
	defer poll.Stop()
	var last time.Time
	for led := false; ; {
		leading, now := w.Leading(), w.Now()
		if leading && !led || now.Sub(last).Abs() >= SurveyInterval {
			err := w.surveyAll(ctx, now)
			if !errors.Is(err, ledger.ErrNoLedger) {
				last = now
				w.warn(ctx, "cannot list the tenants to find expiring access", err)
			}
		}
		led = leading
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-poll.C:
		}
	}
}

func (w *watcher) warn(ctx context.Context, message string, err error, attrs ...any) {
	if err != nil && ctx.Err() == nil {
		w.Logger.WarnContext(ctx, message, append(attrs, "err", err)...)
	}
}

func (w *watcher) surveyAll(ctx context.Context, began time.Time) error {
	snap, err := w.Log.Read()
	if err != nil {
		return err
	}
	tenants, err := snap.Tenants(ledger.SystemSlot, math.MaxInt)
	if err := errors.Join(err, snap.Close()); err != nil {
		return err
	}
	totals := make(Totals)
	for _, kind := range Kinds() {
		totals[kind] = make(map[Stage]uint64)
	}
	for _, t := range tenants {
		if err := ctx.Err(); err != nil {
			return err
		}
		report, digest, err := w.survey(ctx, t)
		if err != nil {
			w.warn(ctx, "cannot find a tenant's expiring access", err, "tenant", t.ID)
			continue
		}
		groups := report.Groups(0)
		for _, g := range groups {
			totals[g.Kind][g.Stage] += g.Count
		}
		w.logDaily(ctx, t.ID, report.Now, groups)
		if digest != nil && w.Leading() {
			w.warn(ctx, "cannot queue an expiry digest; the next survey tries again", w.commit(ctx, t.ID, digest), "tenant", t.ID)
		}
	}
	w.Surveyed(totals, began)
	return nil
}

// survey reads one tenant in its own snapshot, so that none is held for long.
func (w *watcher) survey(ctx context.Context, t ledger.Tenant) (report *Report, digest *DigestBody, err error) {
	snap, err := w.Log.Read()
	if err != nil {
		return nil, nil, err
	}
	defer snap.Close()
	if erased, err := snap.Closed(t.Slot); erased || err != nil {
		return new(Report), nil, err
	}
	v, err := snap.View(t)
	if err != nil {
		return nil, nil, err
	}
	err = ledger.Guard(func() (err error) {
		if report, err = Survey(ctx, v, max(snap.Time(), w.Now().UnixNano()), names.Roster{}); err == nil {
			digest = dueDigest(v, report)
		}
		return err
	})
	return report, digest, err
}

// dueDigest returns nil unless something has entered a stage since the last digest, and that digest
// is a day old. Without a channel nothing is recorded, so the first channel gets a digest at once.
func dueDigest(v ledger.View, r *Report) *DigestBody {
	last := lastDigest(v)
	if r.Now < last+int64(digestInterval) || !r.changedSince(last) || len(outbox.Channels(v)) == 0 {
		return nil
	}
	return newDigest(r)
}

func (w *watcher) commit(ctx context.Context, tenant nhi.ID, digest *DigestBody) error {
	body, err := digest.Encode()
	if err != nil {
		return err
	}
	return w.Commit(ctx, tenant, KindDigest, body)
}

// logDaily names the tenants behind the metrics, which have no tenant label.
func (w *watcher) logDaily(ctx context.Context, tenant nhi.ID, now int64, groups []Group) {
	switch {
	case len(groups) == 0:
		delete(w.logged, tenant)
	case now >= w.logged[tenant]+int64(day):
		w.logged[tenant] = now
		var lines []string
		for _, g := range groups {
			lines = append(lines, g.Describe(0, nil))
		}
		w.Logger.WarnContext(ctx, "access is expiring; run `creto doctor --tenant-only` for the fix", "tenant", tenant, "expiring", lines)
	}
}
