package usageimport

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/meter/kind"
	creto "github.com/creto-systems/creto/sdk/go"
)

// Send imports the new events in batches and returns how many the ledger accepted. timeout applies
// to each batch. Events that turn out to exist, because they were pruned or imported concurrently,
// are added to Duplicates.
func (p *Plan) Send(ctx context.Context, agent *creto.Agent, timeout time.Duration, progress func(done, total uint64)) (imported int, err error) {
	// Every refusal is a leaf in the log, so one event goes first to find a lack of authority.
	for sent, limit := 0, 1; sent < len(p.records); limit = len(p.records) {
		batch := agent.NewBatch()
		for _, r := range p.records[sent:min(sent+limit, len(p.records))] {
			opts := []creto.EventOption{creto.WithAccount(r.account)}
			if r.stored != nil {
				opts = append(opts, creto.WithAddendum(r.stored))
			}
			err := batch.Add(kind.ImportUsage, r.body, opts...)
			if errors.Is(err, creto.ErrBatchFull) && batch.Len() > 0 {
				break
			}
			if err != nil {
				return imported, fmt.Errorf("%s: line %d: %w", p.name, r.line, err)
			}
		}
		batchCtx, cancel := context.WithTimeout(ctx, timeout)
		results, err := batch.Send(batchCtx)
		cancel()
		if err != nil {
			return imported, err
		}
		var refused error
		for _, result := range results {
			switch err := result.Err(); {
			case err == nil:
				imported++
			case result.Outcome == verify.OutcomeExists:
				p.Duplicates++
			case refused == nil:
				refused = fmt.Errorf("%s: line %d: %w", p.name, p.records[sent].line, err)
			}
			sent++
		}
		if refused != nil {
			return imported, refused
		}
		progress(uint64(sent), uint64(len(p.records)))
	}
	return imported, nil
}
