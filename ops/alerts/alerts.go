// Package alerts mails a tenant's admins when the doctor finds a failure, and when that ends. It
// needs no quorum: every node surveys its peers, and their statuses show which of them sends and
// what has been sent.
package alerts

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/creto-systems/creto/internal/ctxtime"
	"github.com/creto-systems/creto/ledger/outbox"
	"github.com/creto-systems/creto/notify"
	"github.com/creto-systems/creto/ops/doctor"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

const (
	defaultAfter = time.Minute
	// The interval between surveys is a fraction of Config.After, within limits.
	surveysPerDelay = 12
	minInterval     = 250 * time.Millisecond
	maxInterval     = 5 * time.Second
	// recountRounds spaces out the counting of admins, which reads all of the tenant's identities.
	recountRounds = 60
	// maxRetries limits the attempts to reach the remaining admins with a message that some have.
	maxRetries = 60
)

// Admins are the recipients. [notify.Admins] implements it.
type Admins interface {
	Count(context.Context) (int, error)
	Send(context.Context, *notify.AdminMail) error
}

// Config configures a Watcher.
type Config struct {
	Self   string        // this node's ID
	After  time.Duration // how long a failure or its end must last; 0 means a minute
	File   string        // keeps what was announced
	Admins Admins
	Survey func(context.Context) []doctor.Node // of all members, including this node
	// Gaps, if set, returns the tenant's recent gaps in supervision, without names: a sent message is stored.
	Gaps   func(context.Context) ([]*cretov1.SupervisionGap, error)
	Logger *slog.Logger
}

// change is a difference between what the admins were told and what this node sees.
type change struct {
	news  news
	since time.Time
}

// partial is a message that has reached only some admins.
type partial struct {
	mail    *notify.AdminMail
	tried   time.Time
	retries int
	err     error
}

// Watcher runs on every node. Only Status may be called while it runs.
type Watcher struct {
	Config
	status atomic.Pointer[cretov1.AlertStatus]

	sent       record
	changes    map[string]change    // by key
	seen       map[string]*sighting // by key
	partials   []*partial
	rounds     int
	recipients int
	enabled    bool  // the tenant has the channel
	err        error // of the last attempt, if it reached nobody

	gaps    []*cretov1.SupervisionGap
	gapsErr error
}

// New returns a Watcher that remembers what was announced before a restart.
func New(cfg Config) *Watcher {
	cfg.After = cmp.Or(cfg.After, defaultAfter)
	w := &Watcher{Config: cfg, sent: make(record)}
	if err := w.sent.load(cfg.File, time.Now()); err != nil { // the other nodes have a copy
		cfg.Logger.Warn("cannot read which alerts were sent", "file", cfg.File, "err", err)
	}
	return w
}

// Status returns nil if the node sends no mail, or if w is nil. It does no work.
func (w *Watcher) Status() *cretov1.AlertStatus {
	if w == nil {
		return nil
	}
	return w.status.Load()
}

// Run watches the cluster until ctx ends.
func (w *Watcher) Run(ctx context.Context) error {
	for {
		w.round(ctx, time.Now)
		if err := ctxtime.Sleep(ctx, min(max(w.After/surveysPerDelay, minInterval), maxInterval)); err != nil {
			return err
		}
	}
}

func (w *Watcher) round(ctx context.Context, clock func() time.Time) {
	w.countAdmins(ctx)
	if w.publish(); !w.enabled {
		w.changes, w.partials, w.err = nil, nil, nil
		return
	}
	defer w.publish()
	nodes := w.Survey(ctx)
	now := clock()
	s := newSurvey(w.Self, nodes, now)
	if ctx.Err() != nil || s.self.Status == nil {
		return
	}
	for _, n := range s.up {
		w.remember(n.Status.GetAlerts().GetAlerts(), now)
	}
	if w.Gaps != nil {
		if w.rounds%surveysPerDelay == 1 || w.seen == nil { // it reads a day's events
			w.gaps, w.gapsErr = w.Gaps(ctx)
		}
		s.addGaps(w.gaps, w.gapsErr)
	}
	w.observe(s, now)
	w.retryPartials(ctx, now)
	if len(w.changes) == 0 {
		w.err = nil // another node has sent it, or it is out of date
	}
	if w.recipients > 0 && s.sends(now, w.After) {
		for _, n := range []news{began, resolved, unconfirmed} {
			w.announce(ctx, s, n, now)
		}
	}
}

func (w *Watcher) countAdmins(ctx context.Context) {
	if w.rounds++; w.recipients > 0 && w.rounds%recountRounds != 0 {
		return
	}
	switch count, err := w.Admins.Count(ctx); {
	case errors.Is(err, notify.ErrNoAdminChannel):
		w.enabled, w.recipients = false, 0
	case err != nil:
		w.Logger.WarnContext(ctx, "cannot read the recipients of alerts", "err", err)
	default:
		w.enabled, w.recipients = true, count
	}
}

func (w *Watcher) publish() {
	if !w.enabled {
		w.status.Store(nil)
		return
	}
	st, err := &cretov1.AlertStatus{Recipients: uint32(w.recipients), Alerts: w.sent.list()}, w.err
	if err == nil && len(w.partials) > 0 {
		err = w.partials[0].err
	}
	if err != nil {
		st.Error = strings.ToValidUTF8(err.Error(), "?")
	}
	w.status.Store(st)
}

func (w *Watcher) remember(alerts []*cretov1.Alert, now time.Time) {
	if !w.sent.merge(alerts, now) {
		return
	}
	w.publish() // first, because the disk may be what has failed
	if err := w.sent.save(w.File); err != nil {
		w.Logger.Warn("cannot record which alerts were sent", "err", err)
	}
}

// observe updates the changes. One that a survey does not confirm starts its wait again.
func (w *Watcher) observe(s *survey, now time.Time) {
	changes, seen := make(map[string]change), make(map[string]*sighting)
	note := func(key string, n news) {
		changes[key] = change{n, now}
		if old := w.changes[key]; old.news == n {
			changes[key] = old
		}
	}
	for key := range s.failing {
		generation := s.generation(key)
		seen[key] = &sighting{failed: now, failedIn: generation, generation: generation, quiet: now}
		if !w.sent.open(key) {
			note(key, began)
		}
	}
	for key, a := range w.sent {
		if a.GetEnded() || seen[key] != nil {
			continue
		}
		seen[key] = cmp.Or(w.seen[key], &sighting{failed: time.Unix(0, a.GetSentNs())})
		if n := seen[key].judge(s, key, now); n != noNews {
			note(key, n)
		}
	}
	w.changes, w.seen = changes, seen
}

// due returns the keys of the failures that have begun, or ended, long enough ago. They wait for
// younger ones, for at most After more, so that those with one cause share a message.
func (w *Watcher) due(n news, now time.Time) (keys []string) {
	younger, overdue := false, false
	for _, key := range slices.Sorted(maps.Keys(w.changes)) {
		switch age := now.Sub(w.changes[key].since); {
		case w.changes[key].news != n:
		case age < w.After:
			younger = true
		default:
			keys, overdue = append(keys, key), overdue || age >= 2*w.After
		}
	}
	if younger && !overdue {
		return nil
	}
	return keys
}

// announce sends one message about the failures that have the same news.
func (w *Watcher) announce(ctx context.Context, s *survey, n news, now time.Time) {
	var alerts []*cretov1.Alert
	for _, key := range w.due(n, now) {
		// The time must advance even if the last sender's clock was ahead.
		a := &cretov1.Alert{Key: key, Ended: n != began, Summary: w.sent[key].GetSummary(), SentNs: max(now.UnixNano(), w.sent[key].GetSentNs()+1)}
		if n == began {
			a.Summary = summaryOf(s.failing[key][0])
		}
		alerts = append(alerts, a)
	}
	if len(alerts) == 0 {
		return
	}
	slices.SortFunc(alerts, func(a, b *cretov1.Alert) int { return strings.Compare(a.GetSummary(), b.GetSummary()) })
	describe, mail := s.describeFailures, new(notify.AdminMail)
	switch n {
	case resolved:
		describe = s.describeEnds
	case unconfirmed:
		describe = s.describeUnconfirmed
	}
	mail.Subject, mail.Text = describe(alerts, now)
	rand.Read(mail.ID[:])
	err := w.send(ctx, mail)
	if len(mail.Reached) == 0 {
		w.err = err
		return
	}
	if w.err = nil; needsRetry(err) {
		w.partials = append(w.partials, &partial{mail: mail, tried: now, err: err})
	}
	w.remember(alerts, now)
}

func (w *Watcher) retryPartials(ctx context.Context, now time.Time) {
	for _, p := range w.partials {
		if now.Sub(p.tried) >= w.After {
			p.err, p.tried, p.retries = w.send(ctx, p.mail), now, p.retries+1
		}
	}
	w.partials = slices.DeleteFunc(w.partials, func(p *partial) bool { return !needsRetry(p.err) || p.retries >= maxRetries })
}

func (w *Watcher) send(ctx context.Context, mail *notify.AdminMail) error {
	err := w.Admins.Send(ctx, mail)
	if err != nil {
		w.Logger.WarnContext(ctx, "cannot mail an alert to every admin", "subject", mail.Subject, "reached", len(mail.Reached), "err", err)
	} else {
		w.Logger.InfoContext(ctx, "mailed an alert", "subject", mail.Subject)
	}
	return err
}

// needsRetry is false if the mail server has only refused an address for good.
func needsRetry(err error) bool {
	failure, _ := errors.AsType[*outbox.SendError](err)
	return err != nil && (failure == nil || !failure.Permanent)
}
