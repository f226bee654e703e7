package outbox

import (
	"context"
	"errors"
	"maps"
	"strings"
	"time"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/rows"
)

// job is a due message with the state that decides what happens to it.
type job struct {
	Delivery
	ref      Ref
	class    class
	now      int64
	disabled bool
}

// newJob returns the part of a job that all messages of a channel share.
func newJob(v ledger.View, q *queue, now int64) job {
	channel, _ := GetChannel(v, q.channel)
	q.reset(channel)
	channel.Name = q.channel // a removed channel has no Type
	return job{Delivery: Delivery{Tenant: q.tenant, Channel: channel}, now: now, disabled: GetStatus(v, q.channel).Disabled != 0}
}

// load sets a job's message. earlier are the results that are not committed yet.
func (w *Worker) load(v ledger.View, j *job, ref Ref, m Message, earlier []Result) {
	row, _ := rows.Value[receiptsRow](v, TableReceipts, receiptsKey(j.Channel.Name, m.Subject))
	j.ref, j.Message, j.Receipts = ref, m, row.Receipts
	for _, r := range earlier {
		if r.Receipt != "" && r.Subject == m.Subject {
			j.Receipts = append(j.Receipts, r.Receipt)
		}
		j.disabled = j.disabled || r.Disable
	}
	switch {
	case len(j.Receipts) == 0:
		j.class = classNew
	case w.urgent != nil && w.urgent(&m):
		j.class = classUrgent
	default:
		j.class = classUpdate
	}
}

// dueMessages returns the next batch, and how many due messages it passed over.
func (w *Worker) dueMessages(q *queue) (due []Ref, held int, err error) {
	var backlog uint64
	err = w.read(q.tenant, func(v ledger.View, now int64) {
		backlog = GetStatus(v, q.channel).Backlog
		maps.DeleteFunc(q.takes, func(_ uint64, at int64) bool { return now > at+int64(takeGrace) })
		j, prefix, waiting := newJob(v, q, now), queuePrefix(q.channel), make(map[uint64]bool)
		v.Scan(TableMessage, prefix, nil, false, func(key, value []byte) bool {
			ref := Ref(key[len(prefix):])
			if ref.due() > now {
				return false
			}
			m := *rows.Decode[Message](TableMessage, nil, value)
			// The previous leader may still report on its take. Later messages wait, to keep the order.
			if _, own := q.takes[m.Take]; !own && now < m.TakeTime+int64(takeGrace) {
				return false
			}
			if now < m.Until { // otherwise the take drops it
				if w.load(v, &j, ref, m, nil); q.next(&j, waiting) == actHold {
					held++
					return true
				}
			}
			due = append(due, ref)
			return len(due) < MaxBatch
		})
	})
	q.backlog.Store(backlog)
	return due, held, err
}

// next plans a job. waiting collects the subjects of held messages, so that none is overtaken.
func (q *queue) next(j *job, waiting map[uint64]bool) action {
	act := q.plan(j)
	if act == actSend && waiting[j.Message.Subject] {
		return actHold
	}
	if act == actHold {
		waiting[j.Message.Subject] = true
	}
	return act
}

// sendBatch takes messages, sends them in order and commits the results.
func (w *Worker) sendBatch(ctx context.Context, q *queue, refs []Ref) error {
	index, err := w.cfg.Commit(ctx, q.tenant, &TakeBody{Channel: q.channel, Messages: refs})
	if err != nil {
		return err
	}
	sent := &SentBody{Channel: q.channel, Take: index}
	start, recipients, waiting := time.Now(), 0, make(map[uint64]bool)
	for _, ref := range refs {
		// A deposed leader's take is forwarded to its successor and can commit, so check again.
		if ctx.Err() != nil || !w.cfg.Leading() || time.Since(start) > takeGrace || recipients > maxBatchSize {
			break
		}
		var j *job
		if j, err = w.takenJob(q, ref, sent); err != nil {
			break
		}
		if j == nil {
			continue
		}
		if result, ok := w.perform(ctx, q, j, waiting); ok {
			sent.Results, recipients = append(sent.Results, result), recipients+len(result.Reached)
		}
	}
	if len(sent.Results) == 0 {
		return err
	}
	if _, err = w.cfg.Commit(ctx, q.tenant, sent); err != nil {
		q.unrecorded = sent
	}
	return err
}

// recordResults commits results again whose commit failed, so that their messages are not sent
// twice. Applying results twice changes nothing.
func (w *Worker) recordResults(ctx context.Context, q *queue) error {
	if q.unrecorded == nil {
		return nil
	}
	var backlog uint64 // stays 0 if the tenant was erased
	err := w.read(q.tenant, func(v ledger.View, _ int64) { backlog = GetStatus(v, q.channel).Backlog })
	if err == nil && backlog > 0 {
		_, err = w.cfg.Commit(ctx, q.tenant, q.unrecorded)
	}
	if err == nil {
		q.unrecorded = nil
	}
	return err
}

// takenJob returns nil if the message is gone or belongs to another take.
func (w *Worker) takenJob(q *queue, ref Ref, batch *SentBody) (j *job, err error) {
	err = w.read(q.tenant, func(v ledger.View, now int64) {
		if m, ok := rows.Value[Message](v, TableMessage, messageKey(q.channel, ref)); ok && m.Take == batch.Take {
			q.takes[m.Take] = m.TakeTime
			j = new(newJob(v, q, now))
			w.load(v, j, ref, m, batch.Results)
			if m.Former != nil {
				j.Channel = *m.Former
			}
		}
	})
	return j, err
}

// perform carries out a job's plan, and returns the result to commit if there is one.
func (w *Worker) perform(ctx context.Context, q *queue, j *job, waiting map[uint64]bool) (r Result, ok bool) {
	switch q.next(j, waiting) {
	case actHold:
		return r, false
	case actBypass:
		return Result{Message: j.ref, Error: q.timeout.reason}, true
	case actDivert:
		limit := q.limits[j.class]
		return Result{Message: j.ref, Error: limit.reason, RateLimited: true, FailOver: true, RetryAfter: min(limit.until-j.now, int64(MaxRetryAfter))}, true
	}
	r = w.attempt(ctx, q, j)
	if r.RateLimited {
		waiting[j.Message.Subject] = true
	}
	return r, true
}

// attempt sends a message and notes the provider's answer in the queue's pace.
func (w *Worker) attempt(ctx context.Context, q *queue, j *job) Result {
	report, timedOut, err := w.send(ctx, j)
	j.now = max(j.now, w.cfg.Now().UnixNano())
	r := Result{Message: j.ref, Skipped: report.Skipped}
	if report.Receipt != "" && len(report.Receipt) <= MaxReceipt {
		r.Subject, r.Receipt = j.Message.Subject, strings.ToValidUTF8(report.Receipt, "")
	}
	if err == nil {
		if !report.Skipped {
			w.delivered.Add(1)
			q.succeeded(j.class)
		}
		return r
	}
	text := err.Error()
	if text == "" {
		text = "the delivery failed"
	}
	r.Error, r.Reached = strings.ToValidUTF8(text[:min(len(text), MaxError)], "?"), report.Reached
	log := w.cfg.Logger.With("tenant", q.tenant, "channel", q.channel, "topic", j.Message.Topic, "err", err)
	e, classified := errors.AsType[*SendError](err)
	switch {
	case classified && (e.RateLimited || e.RetryAfter > 0 && !e.Permanent && !e.Disable):
		q.limit(j.class, e, r.Error, j.now)
		r.RateLimited, r.RetryAfter = true, int64(q.limits[j.class].length)
		log.Warn("notification delayed by a rate limit", "scope", e.Scope, "pause", q.limits[j.class].length)
		return r
	case classified && (e.Permanent || e.Disable):
		r.Permanent, r.Disable = true, e.Disable
	case timedOut && len(report.Reached) == 0:
		q.timeout = pause{until: j.now + int64(timeoutPause), reason: r.Error}
	}
	w.failed.Add(1)
	log.Warn("notification failed")
	return r
}

// send calls the provider, unless the channel was removed or is disabled.
func (w *Worker) send(ctx context.Context, j *job) (_ Report, timedOut bool, _ error) {
	switch {
	case j.Channel.Type == "":
		return Report{}, false, &SendError{Err: errors.New("the channel does not exist"), Permanent: true}
	case j.disabled && j.Message.Topic != KindTest:
		return Report{}, false, &SendError{Err: errors.New("a message was not sent because the channel was disabled"), Permanent: true}
	}
	timeout := SendTimeout
	if w.cfg.Timeout != nil {
		timeout = w.cfg.Timeout(j.Channel)
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	report, err := w.cfg.Send(ctx, &j.Delivery)
	return report, ctx.Err() != nil || errors.Is(err, context.DeadlineExceeded), err
}
