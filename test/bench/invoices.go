package main

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"math/big"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
)

// The billed month. The test clock only moves forward, so it is far in the future.
const (
	billedMonth = "2091-03"
	billedFrom  = "2091-03-01"
	billedTo    = "2091-04-01"
)

// invoiceSamples is how many invoices are verified and previewed.
const invoiceSamples = 5

// invoices compares `creto invoice run` with one pass over the log.
func (b *bench) invoices(ctx context.Context) error {
	dir, load := filepath.Join(b.dir, "invoices"), b.invoiceLoad
	if load.customers < 1 || load.events < 20*load.customers {
		return errors.New("it needs at least one customer, and at least 20 events per customer")
	}
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return err
	}
	if load.prices == "" {
		load.prices = filepath.Join(dir, "prices.json")
		if err := os.WriteFile(load.prices, []byte(smallPriceList), 0o644); err != nil {
			return err
		}
	}
	amounts, err := load.amounts()
	if err != nil {
		return err
	}
	if err := b.prepareMonth(ctx, dir, load); err != nil {
		return err
	}
	return withIdleDev(ctx, b.bin, dir, func(d *devCluster) error {
		// The pass builds no invoice index.
		pass, err := onePass(ctx, d, amounts)
		if err != nil {
			return err
		}
		b.add(costFigure("invoices, one pass over the log", pass))
		rows, err := b.invoiceRun(ctx, d, pass, amounts)
		if err != nil {
			return err
		}
		if err := b.evidence(ctx, d, rows, load.events); err != nil {
			return err
		}
		return b.previews(ctx, d, rows, pass)
	})
}

// prepareMonth fills dir/data with a month that is not billed yet. It keeps a copy, so that a later
// run with the same directory and load does not record the events again.
func (b *bench) prepareMonth(ctx context.Context, dir string, load invoiceLoad) error {
	prices, err := os.ReadFile(load.prices)
	if err != nil {
		return err
	}
	data := filepath.Join(dir, "data")
	saved := filepath.Join(dir, fmt.Sprintf("month-%d-%d-%.4x", load.customers, load.events, sha256.Sum256(prices)))
	if _, err := os.Stat(data); err == nil {
		if months, _ := filepath.Glob(filepath.Join(dir, "month-*")); len(months) == 0 {
			return fmt.Errorf("%s exists: remove it, or choose another -dir", data)
		}
		if err := errors.Join(os.RemoveAll(data), os.RemoveAll(filepath.Join(dir, "out"))); err != nil {
			return err
		}
	}
	if _, err := os.Stat(saved); err != nil {
		fmt.Fprintf(b.out, "  recording %d events of %d customers\n", load.events, load.customers)
		d, err := startDev(ctx, b.bin, dir, "--prices", load.prices)
		if err != nil {
			return err
		}
		if err = load.record(ctx, d); err == nil {
			err = d.waitIdle(ctx)
		}
		if err := errors.Join(err, d.stop()); err != nil {
			return err
		}
		if err := throttleScrubs(data); err != nil {
			return err
		}
		// The first restart replays the Raft log, which must not count towards a measurement.
		if err := withIdleDev(ctx, b.bin, dir, func(*devCluster) error { return nil }); err != nil {
			return err
		}
		if err := os.Rename(data, saved); err != nil {
			return err
		}
	}
	// os.CopyFS would lose the permissions of key files.
	if out, err := exec.CommandContext(ctx, "cp", "-a", saved, data).CombinedOutput(); err != nil {
		return fmt.Errorf("copy %s: %w: %s", saved, err, out)
	}
	return nil
}

func withIdleDev(ctx context.Context, bin, dir string, fn func(*devCluster) error) error {
	d, err := startDev(ctx, bin, dir)
	if err != nil {
		return err
	}
	if err = d.waitIdle(ctx); err == nil {
		err = fn(d)
	}
	return errors.Join(err, d.stop())
}

func costFigure(name string, c commandCost) Figure {
	return Figure{Name: name, Value: c.wall.Seconds(), Unit: "s", More: map[string]float64{
		"client_cpu_s": c.clientCPU.Seconds(), "node_cpu_s": c.nodeCPU.Seconds(), "others_cores": c.otherCores,
		"client_MiB": c.clientMiB, "node_MiB": c.nodeMiB, "node_growth_MiB": c.nodeGrowthMiB,
	}}
}

// onePass streams, verifies and prices the whole month as one invoice.
func onePass(ctx context.Context, d *devCluster, amounts map[string]*big.Rat) (commandCost, error) {
	id, _, err := d.run(ctx, "price", "books", "-q")
	if err != nil {
		return commandCost{}, err
	}
	book, _, err := d.run(ctx, "price", "show", strings.TrimSpace(string(id)))
	if err != nil {
		return commandCost{}, err
	}
	file := filepath.Join(d.dir, "book.yaml")
	if err := os.WriteFile(file, book, 0o644); err != nil {
		return commandCost{}, err
	}
	out, cost, err := d.run(ctx, "invoice", "make", "--book", file, "--from", billedFrom, "--to", billedTo, "-o", "json")
	if err != nil {
		return cost, err
	}
	sum := new(big.Rat)
	for _, amount := range amounts {
		sum.Add(sum, amount)
	}
	return cost, checkTotal(out, "the whole tenant", sum.FloatString(2))
}

func checkTotal(output []byte, whose, want string) error {
	var got struct{ Total string }
	if err := json.Unmarshal(output, &got); err != nil {
		return err
	}
	if got.Total != want {
		return fmt.Errorf("total of %s: got %q, want %s", whose, got.Total, want)
	}
	return nil
}

// invoiceRow is one row of the output of `creto invoice run`.
type invoiceRow struct{ Customer, Name, State, Total, File string }

func (r invoiceRow) path(extension string) string {
	return strings.TrimSuffix(r.File, ".json") + extension
}

// invoiceRun issues all invoices and checks every total.
func (b *bench) invoiceRun(ctx context.Context, d *devCluster, pass commandCost, amounts map[string]*big.Rat) (rows []invoiceRow, err error) {
	out, run, err := d.run(ctx, "invoice", "run", "--period", billedMonth, "--issue", "--out", filepath.Join(d.dir, "out"), "-o", "json")
	if err != nil {
		return nil, err
	}
	if err := json.Unmarshal(out, &rows); err != nil {
		return nil, err
	}
	if len(rows) != len(amounts) {
		return nil, fmt.Errorf("got %d invoices, want %d", len(rows), len(amounts))
	}
	seen := make(map[string]bool)
	for _, r := range rows {
		if amounts[r.Name] == nil || seen[r.Name] || r.State != "issued" {
			return nil, fmt.Errorf("unexpected invoice %+v", r)
		}
		seen[r.Name] = true
		document, err := os.ReadFile(r.File)
		if err != nil {
			return nil, err
		}
		if err := checkTotal(document, r.Name, amounts[r.Name].FloatString(2)); err != nil {
			return nil, err
		}
	}
	b.add(costFigure("invoices, run", run))
	b.add(Figure{Name: "invoices, wall time of the run", Value: run.wall.Seconds() / pass.wall.Seconds(), Unit: "passes"})
	b.add(Figure{Name: "invoices, CPU time of the run", Value: run.cpu().Seconds() / pass.cpu().Seconds(), Unit: "passes"})
	b.add(Figure{Name: "invoices, client peak plus node growth", Value: run.clientMiB + run.nodeGrowthMiB, Unit: "MiB"})
	return rows, nil
}

// sample returns rows that are spread evenly, including the first and the last.
func sample(rows []invoiceRow) (some []invoiceRow) {
	for i := range invoiceSamples {
		some = append(some, rows[i*(len(rows)-1)/(invoiceSamples-1)])
	}
	return some
}

// evidence measures the files of a run and verifies a sample of its invoices.
func (b *bench) evidence(ctx context.Context, d *devCluster, rows []invoiceRow, events int) error {
	sizes := make(map[string]float64)
	for _, r := range rows {
		for _, extension := range []string{".pdf", ".creto-invoice"} {
			info, err := os.Stat(r.path(extension))
			if err != nil {
				return err
			}
			sizes[extension] += float64(info.Size())
		}
	}
	var took latencies
	for _, r := range sample(rows) {
		_, cost, err := d.run(ctx, "invoice", "verify", r.File, "--evidence", r.path(".creto-invoice"), "--trust", d.ready.Trust)
		if err != nil {
			return err
		}
		took = append(took, cost.wall)
	}
	slices.Sort(took)
	b.add(Figure{Name: "invoices, evidence per event", Value: sizes[".creto-invoice"] / float64(events), Unit: "bytes", More: map[string]float64{
		"pdf_bytes": sizes[".pdf"] / float64(len(rows)), "verify_p50_ms": took.at(0.5),
	}})
	return nil
}

// previews measures one customer's invoice once the node has indexed the month. It voids each
// sampled invoice first, so that the whole month is due again.
func (b *bench) previews(ctx context.Context, d *devCluster, rows []invoiceRow, pass commandCost) error {
	var wall, cpu latencies
	for _, r := range slices.Compact(sample(rows)) {
		if _, _, err := d.run(ctx, "invoice", "void", filepath.Base(r.path("")), "--reason", "benchmark", "--as", d.ready.AuthorityKey); err != nil {
			return err
		}
		var cost commandCost
		for range 2 { // only the second preview is measured
			out, c, err := d.run(ctx, "invoice", "make", "--customer", r.Customer, "--from", billedFrom, "--to", billedTo, "-o", "json")
			if err != nil {
				return err
			}
			if err := checkTotal(out, r.Name, r.Total); err != nil {
				return err
			}
			cost = c
		}
		wall, cpu = append(wall, cost.wall), append(cpu, cost.cpu())
	}
	slices.Sort(wall)
	slices.Sort(cpu)
	b.add(Figure{Name: "invoices, one customer's preview, p50", Value: wall.at(0.5), Unit: "ms", More: map[string]float64{
		"cpu_ms": cpu.at(0.5), "passes": wall.at(0.5) / 1000 / pass.wall.Seconds(),
	}})
	return nil
}
