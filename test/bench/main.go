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
	"runtime/pprof"
	"slices"
	"strings"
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
	only    string
	lone    int // envelopes of one request
	flight  int // requests under way

	monthEvents int // in the smaller month of the rollup row

	rounds     int    // of each row
	dir        string // for the servers' files
	keep       bool   // leave those files behind
	peers      string // the binary of test/peers
	baseBin    string // the other binary of the release row; empty: the latest release
	litellmDir string // directory with the packages of LiteLLM's proxy
	portkeyDir string // directory with the node_modules of Portkey's gateway
	chart      string // file for the chart; empty: none
	profiles   string // directory for the nodes' CPU profiles; empty: none
}

func main() {
	if dir := os.Getenv(lookEnv); dir != "" {
		if err := look(dir); err != nil {
			fmt.Fprintln(os.Stderr, "bench:", err)
			os.Exit(1)
		}
		return
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt)
	var err error
	switch {
	case os.Getenv(monthEnv) != "":
		err = queryMonth(ctx, os.Getenv(monthEnv))
	case os.Getenv(quietEnv) != "":
		err = serveQuiet(ctx)
	case os.Getenv(toolServerEnv) != "":
		err = serveTools()
	case os.Getenv(proxyEnv) != "":
		err = serveBareProxy(os.Args[1], os.Getenv(proxyEnv))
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
	seconds := flag.Duration("time", envDuration("CRETO_BENCH", 10*time.Second), "length of each load or round")
	flag.IntVar(&b.rounds, "rounds", 3, "rounds of each row; the median ratio is judged")
	flag.StringVar(&b.peers, "peers", "bin/peers", "binary of test/peers")
	flag.StringVar(&b.profiles, "profile", "", "write CPU profiles of the nodes to this directory")
	out := flag.String("o", "", "write the figures as JSON to this file")
	flag.StringVar(&b.chart, "chart", "", "write a chart of the ratios to this SVG file; with -o files as arguments, draw those and measure nothing")
	flag.StringVar(&b.bin, "bin", "", "creto binary (default: bin/creto, else one that is built now)")
	flag.StringVar(&b.only, "only", "rows", "comma-separated parts: rows ("+partNames(b.rows())+") and details ("+partNames(b.details())+
		"); or one of sizing, large, invoices, messages, oversight, tools, console and sandbox")
	flag.IntVar(&b.lone, "envelopes", 16, "lone envelopes of one request")
	flag.IntVar(&b.flight, "flight", 32, "requests under way")
	profile := flag.String("cpuprofile", "", "write a profile of this process to a file")
	events := flag.Int("large", 10_000_000, "events of the part large")
	flag.IntVar(&b.monthEvents, "month", 50_000, "events in the smaller month of the part rollup; the larger has ten times as many")
	var month invoiceLoad
	flag.IntVar(&month.customers, "customers", 1000, "customers of the part invoices")
	flag.IntVar(&month.events, "events", 1_000_000, "events of the parts invoices and console")
	fleet := flag.Int("agents", 1000, "agents of the part console")
	flag.StringVar(&month.prices, "prices", "", "LiteLLM price list of the part invoices (default: four models)")
	flag.StringVar(&b.litellmDir, "litellm", "bin/clients/litellm-proxy", "directory with the packages of LiteLLM's proxy")
	flag.StringVar(&b.portkeyDir, "portkey", "bin/portkey", "directory with the node_modules of Portkey's gateway")
	flag.StringVar(&b.baseBin, "base", "", "creto binary that the release row compares with (default: the latest release)")
	claims := flag.Int("claims", 200, "claims of the part sandbox")
	messages := flag.Int("messages", 4000, "messages in one load of the part messages")
	dir := flag.String("dir", "", "directory for the nodes, kept (default: a temporary one, deleted)")
	flag.Parse()
	if flag.NArg() > 0 {
		if b.chart == "" {
			return fmt.Errorf("unexpected argument %q; select rows with -only", flag.Arg(0))
		}
		return chartReports(b.chart, flag.Args())
	}
	b.seconds, b.keep = *seconds, *dir != ""
	if b.rounds < 1 || b.seconds <= 0 {
		return errors.New("-rounds and -time must be positive")
	}
	if b.monthEvents < minMonthEvents {
		return fmt.Errorf("-month (MONTH) is %d; it must be at least %d", b.monthEvents, minMonthEvents)
	}
	if len(chooseParts(strings.Split(b.only, ","), "rows", b.rows())) > 0 {
		if err := isolate(ctx); err != nil {
			return fmt.Errorf("create a network namespace (needs unshare, ip, and root or user namespaces): %w", err)
		}
	}
	if *profile != "" {
		f, err := os.Create(*profile)
		if err != nil {
			return err
		}
		defer f.Close()
		if err := pprof.StartCPUProfile(f); err != nil {
			return err
		}
		defer pprof.StopCPUProfile()
	}
	b.report = Report{Machine: machine(), Start: time.Now()}
	fmt.Fprintf(b.out, "%s, %d cores, %s, %s, %s\n", b.report.Machine.CPU, b.report.Machine.Cores, b.report.Machine.Memory, b.report.Machine.System, b.report.Machine.Go)
	if *dir == "" {
		if *dir, err = os.MkdirTemp("", "creto-bench-"); err != nil {
			return err
		}
		defer func() { err = errors.Join(err, os.RemoveAll(*dir)) }()
	}
	b.dir = *dir
	if err := os.MkdirAll(b.dir, 0o700); err != nil {
		return err
	}
	if b.only == "large" { // needs no cluster
		if err := b.large(*dir, *events); err != nil {
			return fmt.Errorf("large: %w", err)
		}
		return b.finish(*out)
	}
	if b.bin == "" {
		if _, err := os.Stat("bin/creto"); err == nil {
			b.bin = "bin/creto"
		} else if b.bin, err = cluster.Binary(*dir); err != nil {
			return err
		}
	}
	if b.only == "sizing" { // starts its own clusters
		if err := b.sizing(ctx); err != nil {
			return fmt.Errorf("sizing: %w", err)
		}
		return b.finish(*out)
	}
	if b.only == "invoices" { // starts its own cluster
		if err := b.invoices(ctx, *dir, month); err != nil {
			return fmt.Errorf("invoices: %w", err)
		}
		return b.finish(*out)
	}
	if b.only == "sandbox" { // starts its own cluster
		if b.bin, err = filepath.Abs(b.bin); err == nil {
			err = b.sandboxes(ctx, *dir, *claims)
		}
		if err != nil {
			return fmt.Errorf("sandbox: %w", err)
		}
		return b.finish(*out)
	}
	if b.only == "tools" { // starts its own cluster
		if b.bin, err = filepath.Abs(b.bin); err == nil {
			err = b.tools(ctx)
		}
		if err != nil {
			return fmt.Errorf("tools: %w", err)
		}
		return b.finish(*out)
	}
	if b.only == "console" { // starts its own clusters
		if b.bin, err = filepath.Abs(b.bin); err == nil {
			err = b.console(ctx, fleetLoad{agents: *fleet, events: month.events})
		}
		if err != nil {
			return fmt.Errorf("console: %w", err)
		}
		return b.finish(*out)
	}
	if b.only == "messages" { // starts its own cluster
		if err := b.messages(ctx, cluster.Options{Bin: b.bin, Dir: *dir, Raft: defaultRaft}, *messages); err != nil {
			return fmt.Errorf("messages: %w", err)
		}
		return b.finish(*out)
	}
	if b.only == "oversight" { // starts its own cluster
		if err := b.oversight(ctx, cluster.Options{Bin: b.bin, Dir: *dir, Raft: defaultRaft}); err != nil {
			return fmt.Errorf("oversight: %w", err)
		}
		return b.finish(*out)
	}
	err = b.runParts(ctx, strings.Split(b.only, ","))
	return errors.Join(err, b.finish(*out))
}

// finish writes the figures to a file, unless its name is empty, and says whether the targets were reached.
func (b *bench) finish(out string) error {
	b.report.Seconds = time.Since(b.report.Start).Seconds()
	if out != "" {
		raw, err := json.MarshalIndent(b.report, "", "  ")
		if err != nil {
			return err
		}
		if err := os.WriteFile(out, append(raw, '\n'), 0o644); err != nil {
			return err
		}
	}
	if b.chart != "" {
		if err := os.WriteFile(b.chart, []byte(chart(b.report.Figures)), 0o644); err != nil {
			return err
		}
	}
	var missed []string
	for _, f := range b.report.Figures {
		if f.Expected && f.OK != nil && !*f.OK {
			missed = append(missed, fmt.Sprintf("\n  %s: %.3g %s, target %s", f.Name, f.Value, f.Unit, f.Target))
		}
	}
	if len(missed) > 0 {
		return fmt.Errorf("missed targets:%s", strings.Join(missed, ""))
	}
	return nil
}

func envDuration(name string, def time.Duration) time.Duration {
	if d, err := time.ParseDuration(os.Getenv(name)); err == nil && d > 0 {
		return d
	}
	return def
}

// latencies are durations to be summarised.
type latencies []time.Duration

func (l latencies) at(p float64) float64 {
	if len(l) == 0 {
		return 0
	}
	return float64(l[min(len(l)-1, int(p*float64(len(l))))]) / float64(time.Millisecond)
}

func (l latencies) summary() map[string]float64 {
	slices.Sort(l)
	return map[string]float64{"p50_ms": l.at(0.5), "p90_ms": l.at(0.9), "p99_ms": l.at(0.99), "p999_ms": l.at(0.999), "max_ms": l.at(1)}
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
