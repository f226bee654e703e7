package main

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	creto "github.com/creto-systems/creto/sdk/go"
)

// manyQuotas shows what the number of a tenant's quotas costs: leases and queries at a thousand accounts, one call at a time, while there are no
// others and among a hundred thousand.
func (b *bench) manyQuotas(ctx context.Context) error {
	const sample = 1000
	var accounts []nhi.ID
	client := cretov1.NewMeterServiceClient(b.t.Client)
	reserve, err := kind.ReserveBody{Meter: "tok", Want: 1, TTL: int64(time.Hour)}.Encode()
	if err != nil {
		return err
	}
	for _, n := range []int{sample, 100_000} {
		more := make([]nhi.ID, n-len(accounts))
		for part := range slices.Chunk(more, 128) {
			if err := b.limited(ctx, part); err != nil {
				return fmt.Errorf("set quotas: %w", err)
			}
		}
		accounts = append(accounts, more...)
		var leases, queries latencies
		for i := 0; i < n; i += n / sample {
			began := time.Now()
			r, err := client.GetQuota(ctx, &cretov1.GetQuotaRequest{Tenant: b.t.ID[:], Account: accounts[i][:], Meter: "tok"})
			if err != nil {
				return fmt.Errorf("query a quota: %w", err)
			}
			if len(r.GetCounters()) == 0 {
				return errors.New("a quota that was set is not there")
			}
			queries, began = append(queries, time.Since(began)), time.Now()
			if _, err := b.t.Authority.Agent.Do(ctx, kind.Reserve, reserve, creto.WithAccount(accounts[i])); err != nil {
				return fmt.Errorf("take a lease: %w", err)
			}
			leases = append(leases, time.Since(began))
		}
		q, l := queries.summary(), leases.summary()
		b.add(Figure{Name: fmt.Sprintf("quota query among %d quotas", n), Value: q["p50_ms"], Unit: "ms p50", More: q})
		b.add(Figure{Name: fmt.Sprintf("lease among %d quotas", n), Value: l["p50_ms"], Unit: "ms p50", More: l})
	}
	return nil
}

// limited fills ids with new accounts, each with a quota.
func (b *bench) limited(ctx context.Context, ids []nhi.ID) error {
	batch := b.t.Authority.Agent.NewBatch()
	add := func(name string, encode func() ([]byte, error)) error {
		body, err := encode()
		if err != nil {
			return err
		}
		return batch.Add(name, body)
	}
	for i := range ids {
		rand.Read(ids[i][:])
		if err := errors.Join(
			add(kind.Account, kind.AccountBody{ID: ids[i], Type: "agent"}.Encode),
			add(kind.Set, kind.QuotaBody{Account: ids[i], Meter: "tok", Period: kind.Total, Limit: 1000, Mode: kind.Block}.Encode),
		); err != nil {
			return err
		}
	}
	results, err := batch.Send(ctx)
	for i := 0; err == nil && i < len(results); i++ {
		err = results[i].Err()
	}
	return err
}
