package server

import (
	"context"
	"errors"
	"math"
	"slices"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/canon"
)

const (
	surveyEvery = time.Minute // between two looks at what retention and erasure have still to do
	surveyPage  = 256         // tenants, or erasures, that are read at once
	saidTenants = 16          // that the node's log names at once
)

var surveyedClasses = append(ledger.RetentionClasses(), ledger.RetainArguments)

// retained says what retention and erasure have done and have still to do, over all tenants, and which of them have no key for Stripe here. The
// metrics are numbers, none of which names a tenant.
type retained struct {
	class    map[ledger.RetentionClass]*retainedClass
	holds    int
	oldest   int64    // ns: when the oldest hold was placed; 0 = there is none
	pending  int      // erasures that are not complete on this node
	since    int64    // ns: when the oldest of them was ordered; 0 = there is none
	overdue  int      // of them, past the time by which they were promised
	keyless  []nhi.ID // tenants of which nothing goes to Stripe while this node leads
	surveyed time.Time
}

type retainedClass struct {
	pruned uint64 // leaves
	last   int64  // ns: stamp of the last act that pruned any
	due    int    // tenants with leaves that are past their time
}

// survey looks at all tenants once a minute.
type survey struct {
	mu   sync.Mutex
	last retained          // guarded by mu
	from map[uint32]uint64 // guarded by mu; slots with erasures: the first that was not complete. What is complete on a node stays so
}

func (v *survey) get() retained {
	v.mu.Lock()
	defer v.mu.Unlock()
	return v.last
}

// watchRetention keeps the numbers of retention and erasure up to date, and deletes the rollups of pruned events.
func (s *Server) watchRetention(ctx context.Context) error {
	tick := time.NewTicker(surveyEvery)
	defer tick.Stop()
	for {
		if err := s.surveyRetention(ctx); err != nil && ctx.Err() == nil && !errors.Is(err, ledger.ErrNoLedger) {
			s.log.WarnContext(ctx, "what retention has to do was not counted", "err", err)
		}
		if err := s.sweepRollups(); err != nil && ctx.Err() == nil && !errors.Is(err, ledger.ErrNoLedger) {
			s.log.WarnContext(ctx, "cannot delete the cost rollups of pruned events", "err", err)
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-tick.C:
		}
	}
}

// surveyRetention counts once. Each page of tenants is read in a snapshot of its own, so that none is held for long.
func (s *Server) surveyRetention(ctx context.Context) error {
	r := retained{class: make(map[ledger.RetentionClass]*retainedClass), surveyed: time.Now()}
	for _, c := range surveyedClasses {
		r.class[c] = new(retainedClass)
	}
	first, err := s.raft.Retained()
	if err != nil {
		return err
	}
	for after, more := uint32(0), true; more; {
		if err := ctx.Err(); err != nil {
			return err
		}
		if after, more, err = s.surveyTenants(&r, after, first); err != nil {
			return err
		}
	}
	from := ledger.ErasureAt{Raft: min(first, s.ledger.PurgedThrough())}
	for more := true; more; {
		if err := ctx.Err(); err != nil {
			return err
		}
		if from, more, err = s.surveyLeafErasures(&r, from, first); err != nil {
			return err
		}
	}
	s.surveyed.mu.Lock()
	defer s.surveyed.mu.Unlock()
	if len(r.keyless) > 0 && !slices.Equal(r.keyless, s.surveyed.last.keyless) { // no metric names a tenant
		s.log.WarnContext(ctx, "stripe: tenants are connected, and this node has no key of theirs", "number", len(r.keyless), "first", r.keyless[:min(len(r.keyless), saidTenants)])
	}
	s.surveyed.last = r
	return nil
}

// surveyLeafErasures counts the erasures of single leaves that are still in this node's files or in its Raft log. What was erased before
// the place to begin with is in neither.
func (s *Server) surveyLeafErasures(r *retained, from ledger.ErasureAt, first uint64) (next ledger.ErasureAt, more bool, err error) {
	snap, err := s.ledger.Read()
	if err != nil {
		return next, false, err
	}
	defer func() { err = errors.Join(err, snap.Close()) }()
	all, next, more, err := snap.LeafErasures(from, surveyPage)
	if err != nil {
		return next, false, err
	}
	for _, e := range all {
		if first > e.At.Raft && s.ledger.Purged(e.At.Slot, e.At.Leaf, ledger.Erasure{Index: e.Act, RaftIndex: e.At.Raft}) {
			continue
		}
		act, err := snap.Event(e.At.Slot, e.Act)
		if err != nil {
			return next, false, err
		}
		var d ledger.ErasureDetail
		if err := canon.Unmarshal(act.Detail, &d); err != nil {
			d.CompleteBy = 0 // none at level 1
		}
		r.expect(act.Leaf.Time, d.CompleteBy, s.now())
	}
	return next, more, nil
}

// expect counts an erasure that is not complete.
func (r *retained) expect(ordered, completeBy, now int64) {
	r.pending++
	r.since = earlier(r.since, ordered)
	if completeBy != 0 && completeBy < now {
		r.overdue++
	}
}

func (s *Server) surveyTenants(r *retained, after uint32, first uint64) (last uint32, more bool, err error) {
	snap, err := s.ledger.Read()
	if err != nil {
		return 0, false, err
	}
	defer func() { err = errors.Join(err, snap.Close()) }()
	tenants, err := snap.Tenants(after, surveyPage)
	if err != nil {
		return 0, false, err
	}
	for _, t := range tenants {
		after = t.Slot
		if err := s.surveyTenant(r, snap, t, first); err != nil {
			return 0, false, err
		}
		if keyless, err := s.stripeKeyless(snap, t); err != nil {
			return 0, false, err
		} else if keyless {
			r.keyless = append(r.keyless, t.ID)
		}
	}
	return after, len(tenants) == surveyPage, nil
}

func (s *Server) surveyTenant(r *retained, snap *ledger.Snapshot, t ledger.Tenant, first uint64) error {
	classes, err := snap.Retention(t)
	if err != nil {
		return err
	}
	for _, c := range classes {
		k := r.class[c.Class]
		k.pruned += c.Pruned
		if c.Leaf > 0 {
			act, err := snap.Event(t.Slot, c.Leaf)
			if err != nil {
				return err
			}
			k.last = max(k.last, act.Leaf.Time)
		}
	}
	due, err := snap.PruneDue(t, s.now())
	if err != nil {
		return err
	}
	for _, c := range classes {
		if slices.Contains(due, c.Class) && !waitsForBilling(c, s.now()) {
			r.class[c.Class].due++
		}
	}
	holds, err := snap.Holds(t)
	if err != nil {
		return err
	}
	r.holds += len(holds)
	for _, h := range holds {
		r.oldest = earlier(r.oldest, h.Time)
	}
	return s.surveyErasures(r, snap, t.Slot, first)
}

// surveyErasures counts the erasures of subjects of a tenant, and of itself, that are not complete on this node: not through the log yet, or still in its files
// or in its Raft log.
func (s *Server) surveyErasures(r *retained, snap *ledger.Snapshot, slot uint32, first uint64) error {
	s.surveyed.mu.Lock()
	defer s.surveyed.mu.Unlock()
	complete := true // everything so far
	for from := s.surveyed.from[slot]; ; {
		jobs, err := snap.ErasureJobs(slot, from, surveyPage)
		if err != nil {
			return err
		}
		for i := range jobs {
			j := &jobs[i]
			from = j.Act + 1
			if s.ledger.PurgedJob(slot, j) && j.Cleared(first) {
				if complete {
					s.surveyed.pass(slot, from)
				}
				continue
			}
			complete = false
			r.expect(j.Time, j.CompleteBy, s.now())
		}
		if len(jobs) < surveyPage {
			return nil
		}
	}
}

// pass notes that a slot's erasures before one are complete. Its caller holds mu.
func (v *survey) pass(slot uint32, from uint64) {
	if v.from == nil {
		v.from = make(map[uint32]uint64)
	}
	v.from[slot] = from
}

// earlier is the earlier of two times, of which 0 is none.
func earlier(a, b int64) int64 {
	if a == 0 {
		return b
	}
	return min(a, b)
}

// seconds are ns as metrics have them.
func seconds(ns int64) float64 { return math.Floor(float64(ns)/1e6) / 1e3 }

// retentionMetrics shows the survey.
type retentionMetrics struct {
	s                                                                              *Server
	pruned, last, due, holds, oldest, pending, since, overdue, reclaimed, surveyed *prometheus.Desc
}

func newRetentionMetrics(s *Server) *retentionMetrics {
	desc := func(name, help string, labels ...string) *prometheus.Desc {
		return prometheus.NewDesc(name, help, labels, nil)
	}
	return &retentionMetrics{
		s:         s,
		pruned:    desc("creto_retention_pruned_leaves", "Leaves of all tenants that were pruned so far, by class.", "class"),
		last:      desc("creto_retention_pruned_seconds", "Stamp of the last act that pruned leaves of a class, of any tenant; 0 before one.", "class"),
		due:       desc("creto_retention_due_tenants", "Tenants with leaves of a class that are past their time and that nothing holds.", "class"),
		holds:     desc("creto_legal_holds", "Legal holds that stand."),
		oldest:    desc("creto_legal_hold_age_seconds", "For how long the oldest legal hold has stood; 0 if there is none."),
		pending:   desc("creto_erasures_pending", "Erasures, of leaves, subjects and tenants, that are not complete on this node: in the log, in its files and in its Raft log."),
		since:     desc("creto_erasure_oldest_seconds", "When the oldest erasure that is not complete on this node was ordered; 0 if there is none."),
		overdue:   desc("creto_erasures_overdue", "Erasures that are not complete on this node and were promised to be by now."),
		reclaimed: desc("creto_retention_reclaimed_bytes_total", "Bytes of files that this process has given back after leaves were pruned or tenants erased."),
		surveyed:  desc("creto_retention_survey_seconds", "When these numbers were counted last; 0 before that."),
	}
}

func (m *retentionMetrics) Describe(ch chan<- *prometheus.Desc) {
	for _, d := range [...]*prometheus.Desc{m.pruned, m.last, m.due, m.holds, m.oldest, m.pending, m.since, m.overdue, m.reclaimed, m.surveyed} {
		ch <- d
	}
}

func (m *retentionMetrics) Collect(ch chan<- prometheus.Metric) {
	r := m.s.surveyed.get()
	gauge := func(d *prometheus.Desc, v float64, labels ...string) {
		ch <- prometheus.MustNewConstMetric(d, prometheus.GaugeValue, v, labels...)
	}
	for _, c := range surveyedClasses {
		k := r.class[c]
		if k == nil {
			k = new(retainedClass)
		}
		gauge(m.pruned, float64(k.pruned), c.String())
		gauge(m.last, seconds(k.last), c.String())
		gauge(m.due, float64(k.due), c.String())
	}
	gauge(m.holds, float64(r.holds))
	age := int64(0)
	if r.oldest != 0 {
		age = max(m.s.now()-r.oldest, 0)
	}
	gauge(m.oldest, seconds(age))
	gauge(m.pending, float64(r.pending))
	gauge(m.since, seconds(r.since))
	gauge(m.overdue, float64(r.overdue))
	ch <- prometheus.MustNewConstMetric(m.reclaimed, prometheus.CounterValue, float64(m.s.ledger.Reclaimed()))
	at := 0.0
	if !r.surveyed.IsZero() {
		at = float64(r.surveyed.Unix())
	}
	gauge(m.surveyed, at)
}
