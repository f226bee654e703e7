package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/creto-systems/creto/billing/cost"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/meter"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/meter/price"
	"github.com/creto-systems/creto/server/domains"
	"github.com/creto-systems/creto/test/invariants"
)

// monthEnv makes this program query a generated month. Its value is "cold:DIR" or "warm:DIR".
const monthEnv = "CRETO_BENCH_MONTH"

// monthResult is what one process measured. Times are in ms.
type monthResult struct {
	First   float64 // the first report
	Report  float64 // median of later reports
	Usage   float64 // median of usage queries
	Scan    float64 // the total, without rollups
	PeakMiB float64
}

func (r monthResult) String() string {
	return fmt.Sprintf("report %.0f ms, usage %.1f ms", r.Report, r.Usage)
}

// monthRatio compares the console's queries on a month of b.monthEvents and of ten times as many.
func (b *bench) monthRatio(ctx context.Context) error {
	var sides []func(context.Context) (monthResult, error)
	peak := 0.0
	for _, events := range []int{10 * b.monthEvents, b.monthEvents} {
		dir := filepath.Join(b.dir, fmt.Sprint("month-", events))
		if !b.keep {
			defer os.RemoveAll(dir)
		}
		if err := generateMonth(dir, events); err != nil {
			return err
		}
		cold, err := queryMonthInChild(ctx, "cold", dir)
		if err != nil {
			return err
		}
		peak = max(peak, cold.PeakMiB)
		b.add(Figure{
			Name: fmt.Sprintf("first spend report, %d events", events), Value: cold.First / 1000, Unit: "s",
			More: map[string]float64{"full_scan_s": cold.Scan / 1000}, Note: "builds the rollups; equal to a full scan",
		})
		sides = append(sides, func(ctx context.Context) (monthResult, error) { return queryMonthInChild(ctx, "warm", dir) })
	}
	large, small, err := alternate(ctx, b, sides[0], sides[1])
	if err != nil {
		return err
	}
	ratio := func(name string, field func(monthResult) float64) Figure {
		return ratioFigure(name+", 10 times the events", "ms", column(large, field), column(small, field))
	}
	b.add(ratio("spend report", func(r monthResult) float64 { return r.Report }))
	b.add(ratio("spend report after a restart", func(r monthResult) float64 { return r.First }))
	b.add(ratio("grouped usage", func(r monthResult) float64 { return r.Usage }))
	b.add(Figure{Name: "peak memory of the month's queries", Value: peak, Unit: "MiB"})
	return nil
}

// queryMonthInChild uses a new process, so that its memory and caches are those of one node.
func queryMonthInChild(ctx context.Context, mode, dir string) (r monthResult, err error) {
	exe, err := os.Executable()
	if err != nil {
		return r, err
	}
	cmd := exec.CommandContext(ctx, exe)
	cmd.Env, cmd.Stderr = append(os.Environ(), monthEnv+"="+mode+":"+dir), os.Stderr
	raw, err := cmd.Output()
	if err != nil {
		return r, fmt.Errorf("query %s: %w", dir, err)
	}
	return r, json.Unmarshal(raw, &r)
}

// month is an open store with a generated month.
type month struct {
	monthState
	snap    *ledger.Snapshot
	tenant  ledger.Tenant
	domains *domains.Domains
	queries []cost.Question // of a spend report: the total, then each day of the chart
}

// queryMonth is the child process. It prints a monthResult.
func queryMonth(ctx context.Context, arg string) (err error) {
	mode, dir, _ := strings.Cut(arg, ":")
	m := &month{domains: domains.New()}
	raw, err := os.ReadFile(filepath.Join(dir, monthFile))
	if err != nil {
		return err
	}
	if err := json.Unmarshal(raw, &m.monthState); err != nil {
		return err
	}
	log, err := ledger.Open(invariants.LedgerConfig(filepath.Join(dir, "state")))
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, log.Close()) }()
	if m.snap, err = log.Read(); err != nil {
		return err
	}
	defer m.snap.Close()
	if m.tenant, err = m.snap.Tenant(m.Tenant); err != nil {
		return err
	}
	rollups, measure := filepath.Join(dir, "rollups"), m.warm
	if mode == "cold" {
		if err := os.RemoveAll(rollups); err != nil {
			return err
		}
		measure = m.cold
	}
	m.domains.Rollups = cost.NewRollups(rollups, slog.Default())
	if err := m.plan(); err != nil {
		return err
	}
	r, err := measure(ctx)
	if err != nil {
		return err
	}
	r.PeakMiB = residentPeakMiB()
	return json.NewEncoder(os.Stdout).Encode(r)
}

// plan lists the queries that the console's spend page makes for its default period of 30 days.
func (m *month) plan() error {
	var charges []string
	for i, model := range monthModels {
		for j, name := range []string{kind.TokensInput, kind.TokensOutput} {
			charges = append(charges, fmt.Sprintf(`{"id":"%[1]s-%[2]d","meter":%[3]q,"where":{"model":[%[1]q]},"tiers":[{"price":"%[4]d.25","per":"1000000"}]}`,
				model, j, name, i+4*i*j))
		}
	}
	book, err := price.ParseBook([]byte(`{"id":"list","currency":"USD","effective":"2020-01-01T00:00:00Z","charges":[` + strings.Join(charges, ",") + `]}`))
	if err != nil {
		return err
	}
	q := cost.Question{
		From: m.From.UnixNano(), Book: book, GroupBy: []string{"model"}, Options: m.domains.CostOptions(),
		Progress: func(uint64, uint64) error { return nil },
	}
	m.queries = append(m.queries, q)
	for day := range 30 {
		q.From, q.To = m.From.AddDate(0, 0, day).UnixNano(), min(m.From.AddDate(0, 0, day+1).UnixNano(), m.snap.Time()+1)
		m.queries = append(m.queries, q)
	}
	return nil
}

func (m *month) report(ctx context.Context) (answers []*cost.Answer, err error) {
	for _, q := range m.queries {
		a, err := cost.Query(ctx, m.snap, m.tenant, q, m.snap.Time())
		if err != nil {
			return nil, err
		}
		answers = append(answers, a)
	}
	return answers, nil
}

// usage is the console's query for a tenant without a price book.
func (m *month) usage() error {
	v, err := m.snap.View(m.tenant)
	if err != nil {
		return err
	}
	q := meter.UsageQuery{From: m.From.UnixNano(), To: m.From.AddDate(0, 0, 30).UnixNano()}
	sums, err := m.domains.Meter.QueryUsage(v, q, m.snap.Time())
	if err != nil {
		return err
	}
	var tokens uint64
	for _, row := range sums.Rows {
		tokens += row.Sum
	}
	if tokens != m.Tokens {
		return fmt.Errorf("usage is %d tokens, but %d were sent", tokens, m.Tokens)
	}
	return nil
}

// cold builds the rollups. It then checks the total and every tenth day against a full scan.
func (m *month) cold(ctx context.Context) (r monthResult, err error) {
	if r.First, err = medianMillis(1, func() error { _, err := m.report(ctx); return err }); err != nil {
		return r, err
	}
	answers, err := m.report(ctx)
	if err != nil {
		return r, err
	}
	for i := 0; i < len(answers); i += 10 {
		q, start := m.queries[i], time.Now()
		q.Rollups, q.Cache = nil, nil
		scanned, err := cost.Query(ctx, m.snap, m.tenant, q, m.snap.Time())
		if err != nil {
			return r, err
		}
		if i == 0 {
			r.Scan = time.Since(start).Seconds() * 1000
		}
		got, gotErr := json.Marshal(answers[i])
		want, wantErr := json.Marshal(scanned)
		if err := errors.Join(gotErr, wantErr); err != nil {
			return r, err
		}
		if !slices.Equal(got, want) || scanned.Amount.IsZero() {
			return r, fmt.Errorf("query %d returned %s from rollups and %s from a full scan", i, got, want)
		}
	}
	return r, nil
}

func (m *month) warm(ctx context.Context) (r monthResult, err error) {
	report := func() error { _, err := m.report(ctx); return err }
	if r.First, err = medianMillis(1, report); err != nil {
		return r, err
	}
	if r.Report, err = medianMillis(5, report); err != nil {
		return r, err
	}
	r.Usage, err = medianMillis(15, m.usage)
	return r, err
}

func medianMillis(runs int, fn func() error) (float64, error) {
	var times latencies
	for range runs {
		start := time.Now()
		if err := fn(); err != nil {
			return 0, err
		}
		times = append(times, time.Since(start))
	}
	return times.summary()["p50_ms"], nil
}
