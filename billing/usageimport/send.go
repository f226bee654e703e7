package usageimport

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/meter/kind"
	creto "github.com/creto-systems/creto/sdk/go"
)

// maxRounds limits how often events are sent that the ledger refuses because late live usage keeps arriving.
const maxRounds = 5

// Send imports the new events in batches and returns how many the ledger accepted. Events that turn out
// to exist, because they were pruned, imported concurrently or received live meanwhile, are added to Duplicates.
func (p *Plan) Send(ctx context.Context, agent *creto.Agent, progress func(done, total uint64)) (imported int, err error) {
	if err := p.awaitTimelyCopies(ctx); err != nil {
		return 0, err
	}
	pending, conflicts := slices.Clone(p.records), 0
	// Every refusal is a leaf in the log, so one event goes first to find a lack of authority.
	for limit := 1; ; limit = len(pending) {
		for len(pending) > 0 && pending[0].done {
			pending = pending[1:]
		}
		progress(uint64(len(p.records)-len(pending)), uint64(len(p.records)))
		if len(pending) == 0 {
			return imported, nil
		}
		sent, results, err := p.sendBatch(ctx, agent, pending[:min(limit, len(pending))])
		if err != nil {
			return imported, err
		}
		var refused, conflict error
		for i, result := range results {
			switch err := result.Err(); {
			case err == nil:
				sent[i].done = true
				imported++
			case result.Outcome == verify.OutcomeExists:
				sent[i].done = true
				p.Duplicates++
			case result.Outcome == verify.OutcomeConflict:
				conflict = cmp.Or(conflict, p.lineError(sent[i], err))
			default:
				refused = cmp.Or(refused, p.lineError(sent[i], err))
			}
		}
		if conflict == nil {
			conflicts = 0
		} else if conflicts++; conflicts == maxRounds {
			refused = cmp.Or(refused, conflict)
		} else if refused == nil {
			refused = p.skipLive(ctx)
		}
		if refused != nil {
			return imported, refused
		}
	}
}

// awaitTimelyCopies compares the file again until any further live copy would be late. The ledger
// does not compare an event that arrives sooner.
func (p *Plan) awaitTimelyCopies(ctx context.Context) error {
	for len(p.records) > 0 {
		wait := time.Duration(p.Last-p.live.comparedAt) + kind.LateAfter
		if wait < 0 {
			break
		}
		if wait > 2*kind.LateAfter {
			return fmt.Errorf("%s: the last event's time, %s, is ahead of the cluster's", p.name, time.Unix(0, p.Last).UTC().Format(time.RFC3339))
		}
		select {
		case <-ctx.Done():
			return context.Cause(ctx)
		case <-time.After(wait + time.Second):
		}
		if err := p.skipLive(ctx); err != nil {
			return err
		}
	}
	return nil
}

// sendBatch sends the first records that are not done, as many as fit.
func (p *Plan) sendBatch(ctx context.Context, agent *creto.Agent, records []*record) (sent []*record, _ []*creto.Result, _ error) {
	batch := agent.NewBatch()
	for _, r := range records {
		if r.done {
			continue
		}
		err := r.addTo(batch, p.live.compared)
		if errors.Is(err, creto.ErrBatchFull) && batch.Len() > 0 {
			break
		}
		if err != nil {
			return nil, nil, p.lineError(r, err)
		}
		sent = append(sent, r)
	}
	ctx, cancel := context.WithTimeout(ctx, p.live.cluster.Timeout)
	defer cancel()
	results, err := batch.Send(ctx)
	return sent, results, err
}

func (r *record) addTo(batch *creto.Batch, compared uint64) error {
	b, err := kind.DecodeImportBody(r.body)
	if err != nil {
		return err
	}
	b.Compared, b.Sourceless = compared, r.sourceless
	body, err := b.Encode()
	if err != nil {
		return err
	}
	opts := []creto.EventOption{creto.WithAccount(r.account)}
	if r.stored != nil {
		opts = append(opts, creto.WithAddendum(r.stored))
	}
	return batch.Add(kind.ImportUsage, body, opts...)
}

func (p *Plan) lineError(r *record, err error) error {
	return fmt.Errorf("%s: line %d: %w", p.name, r.line, err)
}
