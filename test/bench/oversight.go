package main

import (
	"context"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"path/filepath"
	"strings"
	"time"

	"github.com/creto-systems/creto/cmd/creto/node/datadir"
	"github.com/creto-systems/creto/internal/authn"
	"github.com/creto-systems/creto/internal/console"
	meterkind "github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/oversight/kind"
	creto "github.com/creto-systems/creto/sdk/go"
	"github.com/creto-systems/creto/test/cluster"
	"github.com/creto-systems/creto/test/ports"
)

const (
	largeBacklog  = 10_000
	smallBacklog  = 100
	writeRounds   = 500
	pageRounds    = 100
	maxRatio      = 2
	maxNodeMiB    = 1024
	queuePageRows = kind.MaxBallots
)

// oversight measures approvals while many requests are pending.
func (b *bench) oversight(ctx context.Context, o cluster.Options) (err error) {
	var pool ports.Pool
	defer pool.Close()
	var api []string // by node
	for range 3 {
		addr, err := pool.Take()
		if err != nil {
			return err
		}
		api = append(api, addr)
	}
	configured := 0
	o.Edit = func(cfg *datadir.Config) {
		cfg.Listen.API, cfg.PlainAPI = api[configured], true
		configured++
	}
	if b.c, err = cluster.Start(ctx, o); err != nil {
		return err
	}
	defer b.c.Close()
	var tenants [2]*cluster.Tenant
	var backlogs [2]*cluster.Backlog
	for i, pending := range []int{largeBacklog, smallBacklog} {
		if tenants[i], err = b.c.CreateTenant(ctx); err != nil {
			return err
		}
		if backlogs[i], err = tenants[i].NewBacklog(ctx, pending); err != nil {
			return fmt.Errorf("open %d requests: %w", pending, err)
		}
	}
	if err := b.approvalWrites(ctx, backlogs[0]); err != nil {
		return err
	}
	var pages [2]func() error
	for i, t := range tenants {
		if pages[i], err = b.queuePage(ctx, api[0], t, backlogs[i].Approvers[0].ID); err != nil {
			return err
		}
	}
	took, err := interleave(pageRounds, func() ([]func() error, error) { return pages[:], nil })
	if err != nil {
		return err
	}
	b.addRatio("queue page, 10,000 pending / 100 pending", took[0], took[1])
	if err := b.notificationDelay(ctx, tenants[0], backlogs[0]); err != nil {
		return err
	}
	var peak float64
	for i := range b.c.Nodes {
		peak = max(peak, memoryMiB(b.c.PID(i), "VmHWM"))
	}
	b.add(expected(below(Figure{Name: "peak memory of a node", Value: peak, Unit: "MiB"}, maxNodeMiB)))
	return nil
}

// interleave times the operations of each round in random order, so that other load on the machine
// affects them alike. It returns the durations by operation.
func interleave(rounds int, prepare func() ([]func() error, error)) ([]latencies, error) {
	var took []latencies
	for range rounds {
		operations, err := prepare()
		if err != nil {
			return nil, err
		}
		if took == nil {
			took = make([]latencies, len(operations))
		}
		for _, i := range rand.Perm(len(operations)) {
			start := time.Now()
			if err := operations[i](); err != nil {
				return nil, err
			}
			took[i] = append(took[i], time.Since(start))
		}
	}
	return took, nil
}

// addRatio reports the ratio of two medians.
func (b *bench) addRatio(name string, measured, base latencies) {
	m, s := measured.summary(), base.summary()
	more := map[string]float64{"p50_ms": m["p50_ms"], "p99_ms": m["p99_ms"], "base_p50_ms": s["p50_ms"], "base_p99_ms": s["p99_ms"]}
	b.add(expected(below(Figure{Name: name, Value: m["p50_ms"] / s["p50_ms"], Unit: "x", More: more}, maxRatio)))
}

// approvalWrites compares a request and a deciding vote with a usage event. Each round opens one
// request and approves one, so the backlog keeps its size.
func (b *bench) approvalWrites(ctx context.Context, backlog *cluster.Backlog) error {
	approver := backlog.Approvers[0]
	took, err := interleave(writeRounds, func() ([]func() error, error) {
		r := backlog.Requesters[rand.IntN(len(backlog.Requesters))]
		usage, err := r.Agent.Sign(meterkind.Usage, cluster.Usage("tokens", 1))
		if err != nil {
			return nil, err
		}
		request, action, err := r.SignPayment()
		if err != nil {
			return nil, err
		}
		vote, err := approver.SignVote(r.Take(), kind.Approve)
		send := func(a *creto.Agent, s *creto.Signed, check func(*creto.Result) error) func() error {
			return func() error {
				results, err := a.Send(ctx, s)
				if err != nil {
					return err
				}
				return check(results[0])
			}
		}
		return []func() error{
			send(r.Agent, usage, (*creto.Result).Err),
			send(r.Agent, request, func(result *creto.Result) error { return r.Opened(result, action) }),
			send(approver.Agent, vote, func(result *creto.Result) error {
				if voted, err := kind.DecodeVoted(result.Detail); err != nil || voted.State != kind.StateApproved {
					return fmt.Errorf("a vote did not approve its request: %s", result.Outcome)
				}
				return nil
			}),
		}, err
	})
	if err != nil {
		return err
	}
	b.addRatio("create a request / usage event", took[1], took[0])
	b.addRatio("deciding vote / usage event", took[2], took[0])
	return nil
}

// queuePage signs a human in, and returns a function that loads their full queue page.
func (b *bench) queuePage(ctx context.Context, addr string, t *cluster.Tenant, human nhi.ID) (func() error, error) {
	// Only "creto dev" has a sign-in page without credentials, so the benchmark records the
	// session as its node would. Only a test ledger accepts this method.
	cfg, err := datadir.LoadConfig(filepath.Join(b.c.Nodes[0].Dir, datadir.ConfigFile))
	if err != nil {
		return nil, err
	}
	node, err := cfg.LoadIdentity()
	if err != nil {
		return nil, err
	}
	signer, err := t.Act(&cluster.Party{ID: node.ID, Key: node.Key}, nhi.ID{})
	if err != nil {
		return nil, err
	}
	token, digest := authn.NewSessionToken(t.ID)
	body, err := kind.EncodeBody(&kind.SessionBody{Human: human, Token: digest, Duration: int64(time.Hour), Method: kind.SignInDev})
	if err != nil {
		return nil, err
	}
	if _, err := signer.Do(ctx, kind.Session, body); err != nil {
		return nil, fmt.Errorf("sign in: %w", err)
	}
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+addr+console.TenantPath(t.ID, "/approvals"), nil)
	if err != nil {
		return nil, err
	}
	req.AddCookie(&http.Cookie{Name: "creto-session", Value: token})
	return func() error {
		res, err := http.DefaultClient.Do(req)
		if err != nil {
			return err
		}
		defer res.Body.Close()
		page, err := io.ReadAll(res.Body)
		if rows := strings.Count(string(page), req.URL.Path+"/"); err == nil && rows < queuePageRows {
			err = fmt.Errorf("queue page: %s with %d requests, want %d", res.Status, rows, queuePageRows)
		}
		return err
	}, nil
}
