package main

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/signal"
	"path/filepath"
	"runtime"
	"strings"
	"syscall"
	"time"

	"github.com/creto-systems/creto/test/cluster"
)

// Report is everything that a run has measured.
type Report struct {
	Machine Machine   `json:"machine"`
	Start   time.Time `json:"start"`
	Seconds float64   `json:"seconds"`
	Figures []Figure  `json:"figures"`
}

// Machine is what was measured on.
type Machine struct {
	CPU    string `json:"cpu"`
	Cores  int    `json:"cores"`
	Memory string `json:"memory"`
	System string `json:"system"`
	Go     string `json:"go"`
}

type bench struct {
	out     io.Writer
	report  Report
	c       *cluster.Cluster
	t       *cluster.Tenant
	bin     string
	seconds time.Duration
	lone    int // envelopes of one request
	flight  int // requests under way

	monthEvents int // in the smaller month of the rollup row
	claims      int // of the sandbox workload
	invoiceLoad invoiceLoad
	callLoads   []callLoad // of the inference row

	rounds     int    // of each row
	dir        string // for the servers' files
	keep       bool   // leave those files behind
	peers      string // the binary of test/peers
	baseBin    string // the other binary of the release row; empty: the latest release
	valkey     string // Valkey's server
	litellmDir string // virtual environment with LiteLLM
	profiles   string // directory for CPU profiles; empty: none
}

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	var err error
	switch {
	case os.Getenv(monthEnv) != "":
		err = queryMonth(ctx, os.Getenv(monthEnv))
	case os.Getenv(proxyEnv) != "":
		stop() // a signal ends the proxy at once
		err = serveBareProxy(os.Args[1], os.Getenv(proxyEnv))
	case os.Getenv(gatewayEnv) != "":
		err = serveProfiledGateway(ctx, os.Getenv(gatewayEnv), os.Args[1])
	default:
		err = run(ctx)
	}
	stop()
	if err != nil {
		fmt.Fprintln(os.Stderr, "bench:", err)
		os.Exit(1)
	}
}

func run(ctx context.Context) (err error) {
	b := &bench{out: os.Stdout}
	only := flag.String("only", "rows", "comma-separated workloads: rows ("+partNames(b.rows())+"), details ("+partNames(b.details())+"), "+partNames(b.others())+"; release: all release-* rows; single loads of inference: small, large, callers, streams")
	out := flag.String("o", "", "write the figures as JSON to this file")
	flag.DurationVar(&b.seconds, "time", 10*time.Second, "length of each load or round")
	flag.IntVar(&b.rounds, "rounds", 3, "rounds of each row")
	flag.StringVar(&b.dir, "dir", "", "directory for the nodes, kept (default: a temporary one, deleted)")
	flag.StringVar(&b.profiles, "profile", "", "write CPU profiles of the nodes and gateways to this directory")
	flag.StringVar(&b.bin, "bin", "bin/creto", "creto binary")
	flag.StringVar(&b.baseBin, "base", "", "creto binary that the release, hook and turn rows compare with (default: the latest release)")
	flag.StringVar(&b.peers, "peers", "bin/peers", "binary of test/peers")
	flag.StringVar(&b.valkey, "valkey", "bin/valkey/bin/valkey-server", "Valkey's server")
	flag.StringVar(&b.litellmDir, "litellm", "bin/clients/litellm-proxy", "virtual environment with LiteLLM")
	flag.IntVar(&b.lone, "envelopes", 16, "individually signed events in one request")
	flag.IntVar(&b.flight, "flight", 32, "concurrent requests")
	flag.IntVar(&b.monthEvents, "month", 50_000, "rollup: events in the smaller month; the larger has ten times as many")
	flag.IntVar(&b.invoiceLoad.customers, "customers", 1000, "invoices: number of customers")
	flag.IntVar(&b.invoiceLoad.events, "events", 1_000_000, "invoices: number of events")
	flag.StringVar(&b.invoiceLoad.prices, "prices", "", "invoices: LiteLLM price list (default: four models)")
	flag.IntVar(&b.claims, "claims", 200, "sandbox: number of claims")
	flag.Parse()
	switch {
	case flag.NArg() > 0:
		return fmt.Errorf("unexpected argument %q; select workloads with -only", flag.Arg(0))
	case b.rounds < 1 || b.seconds <= 0:
		return errors.New("-rounds and -time must be positive")
	case b.monthEvents < minMonthEvents:
		return fmt.Errorf("-month (MONTH) is %d; it must be at least %d", b.monthEvents, minMonthEvents)
	}
	if b.bin, err = filepath.Abs(b.bin); err != nil {
		return err
	}
	if _, err := os.Stat(b.bin); err != nil {
		return fmt.Errorf("find creto (built by `make build`): %w", err)
	}
	names := strings.Split(*only, ",")
	b.callLoads = chooseLoads(names)
	if len(chooseParts(names, "rows", b.rows())) > 0 {
		if err := isolate(ctx); err != nil {
			return fmt.Errorf("create a network namespace (needs unshare, ip, and root or user namespaces): %w", err)
		}
	}
	if b.keep = b.dir != ""; !b.keep {
		if b.dir, err = os.MkdirTemp("", "creto-bench-"); err != nil {
			return err
		}
		defer func() { err = errors.Join(err, os.RemoveAll(b.dir)) }()
	}
	if err := os.MkdirAll(b.dir, 0o700); err != nil {
		return err
	}
	m := machine()
	b.report = Report{Machine: m, Start: time.Now()}
	fmt.Fprintf(b.out, "%s, %d cores, %s, %s, %s\n", m.CPU, m.Cores, m.Memory, m.System, m.Go)
	err = b.runParts(ctx, names)
	return errors.Join(err, b.writeReport(*out))
}

// writeReport writes the figures to a file, unless its name is empty.
func (b *bench) writeReport(path string) error {
	if path == "" {
		return nil
	}
	b.report.Seconds = time.Since(b.report.Start).Seconds()
	raw, err := json.MarshalIndent(b.report, "", "  ")
	if err != nil {
		return err
	}
	return os.WriteFile(path, append(raw, '\n'), 0o644)
}

func machine() Machine {
	m := Machine{Cores: runtime.NumCPU(), System: runtime.GOOS + "/" + runtime.GOARCH, Go: runtime.Version()}
	m.CPU = field("/proc/cpuinfo", "model name")
	m.Memory = field("/proc/meminfo", "MemTotal")
	if v, err := os.ReadFile("/proc/sys/kernel/osrelease"); err == nil {
		m.System += " " + strings.TrimSpace(string(v))
	}
	return m
}

func field(path, name string) string {
	f, err := os.Open(path)
	if err != nil {
		return "unknown"
	}
	defer f.Close()
	s := bufio.NewScanner(f)
	for s.Scan() {
		if k, v, ok := strings.Cut(s.Text(), ":"); ok && strings.TrimSpace(k) == name {
			return strings.TrimSpace(v)
		}
	}
	return "unknown"
}
