package main

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"
)

// options of all peers. The default sizes are those of test/bench's events.
type options struct {
	time   time.Duration
	dir    string
	valkey string // the server's program
	small  int    // bytes of an entry like a batch-signed event
	value  int    // bytes of an etcd value
	batch  int    // entries of one request, for small ones
	flight int    // requests under way

	callers   int // of etcd-put, tessera-http and valkey
	writeRate int // puts per second during etcd's follower reads
	readRate  int // follower reads per second
}

// result is the figure of one load.
type result struct {
	Name  string  `json:"name"`
	Value float64 `json:"value"`
	Unit  string  `json:"unit"`
	P50   float64 `json:"p50_ms"`
	P99   float64 `json:"p99_ms"`
	CPU   float64 `json:"cpu_us,omitempty"` // per operation, for all nodes and the callers
	Note  string  `json:"note"`

	servers []int // the processes besides this one that count for CPU
}

// peer measures one of them in a directory of its own.
type peer func(ctx context.Context, o options) (result, error)

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt)
	err := run(ctx)
	stop()
	if err != nil {
		fmt.Fprintln(os.Stderr, "peers:", err)
		os.Exit(1)
	}
}

func run(ctx context.Context) (err error) {
	var o options
	flag.DurationVar(&o.time, "time", time.Minute, "length of each load")
	flag.IntVar(&o.small, "small", 220, "bytes of a batch-signed event with its share of the signature")
	flag.IntVar(&o.value, "value", 3578, "bytes of an etcd value (default: an individually signed event)")
	flag.IntVar(&o.callers, "callers", 512, "concurrent requests of etcd-put, tessera-http and valkey")
	flag.StringVar(&o.valkey, "valkey", "valkey-server", "Valkey's server")
	flag.IntVar(&o.writeRate, "write-rate", 200, "puts per second of etcd-follower")
	flag.IntVar(&o.readRate, "read-rate", 499, "reads per second of etcd-follower")
	flag.IntVar(&o.batch, "batch", 256, "entries of one request")
	flag.IntVar(&o.flight, "flight", 32, "requests under way")
	only := flag.String("only", "tessera,tessera-http,raft,etcd-put,etcd-get,etcd-follower,valkey", "comma-separated loads")
	asJSON := flag.Bool("json", false, "print each result as a line of JSON")
	dir := flag.String("dir", "", "parent of the scratch directories (default: the system's)")
	flag.Parse()
	peers := map[string]peer{
		"tessera": tesseraPosix, "tessera-http": tesseraHTTP, "raft": bareRaft, "valkey": valkeyQuota,
		"etcd-put": etcdPuts, "etcd-get": etcdGets, "etcd-follower": etcdFollowerReads,
	}
	for name := range strings.SplitSeq(*only, ",") {
		measure, ok := peers[name]
		if !ok {
			return fmt.Errorf("-only: unknown load %q; see -help", name)
		}
		if o.dir, err = os.MkdirTemp(*dir, "creto-peers-"); err != nil {
			return err
		}
		r, err := measure(ctx, o)
		if err = errors.Join(err, os.RemoveAll(o.dir)); err != nil {
			return fmt.Errorf("%s: %w", name, err)
		}
		if !*asJSON {
			fmt.Printf("%-52s %12.3f %-10s  p50_ms=%.3f  p99_ms=%.3f  %s\n", r.Name, r.Value, r.Unit, r.P50, r.P99, r.Note)
		} else if err := json.NewEncoder(os.Stdout).Encode(r); err != nil {
			return err
		}
	}
	return nil
}

// drive calls do from flight goroutines until limit has passed. Each call counts as ops operations.
// It sets the rate, latencies and CPU time of r.
func (r *result) drive(ctx context.Context, limit time.Duration, flight, ops int, do func(ctx context.Context, worker, n int) error) error {
	before, err := cpuTime(r.servers)
	if err != nil {
		return err
	}
	var wg sync.WaitGroup
	var mu sync.Mutex
	var all []time.Duration
	var failed atomic.Pointer[error]
	start := time.Now()
	for w := range flight {
		wg.Go(func() {
			var own []time.Duration
			for n := 0; time.Since(start) < limit && failed.Load() == nil && ctx.Err() == nil; n++ {
				began := time.Now()
				if err := do(ctx, w, n); err != nil {
					failed.Store(&err)
					return
				}
				own = append(own, time.Since(began))
			}
			mu.Lock()
			all = append(all, own...)
			mu.Unlock()
		})
	}
	wg.Wait()
	took := time.Since(start)
	if e := failed.Load(); e != nil {
		return *e
	}
	if err := ctx.Err(); err != nil {
		return err
	}
	if len(all) == 0 {
		return errors.New("nothing was answered")
	}
	after, err := cpuTime(r.servers)
	total := float64(len(all) * ops)
	r.Value, r.CPU = total/took.Seconds(), float64((after-before).Microseconds())/total
	r.P50, r.P99 = percentiles(all)
	return err
}

// cpuTime returns the user and system time of this process and of some others.
func cpuTime(others []int) (sum time.Duration, _ error) {
	for _, pid := range append([]int{os.Getpid()}, others...) {
		raw, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
		if err != nil {
			return 0, err
		}
		// They are the 12th and 13th fields after the name, in hundredths of a second.
		for _, field := range strings.Fields(string(raw[bytes.LastIndexByte(raw, ')')+1:]))[11:13] {
			n, err := strconv.Atoi(field)
			if err != nil {
				return 0, err
			}
			sum += time.Duration(n) * 10 * time.Millisecond
		}
	}
	return sum, nil
}

// percentiles returns p50 and p99 in milliseconds, by the same rule as test/bench.
func percentiles(all []time.Duration) (p50, p99 float64) {
	slices.Sort(all)
	ms := func(p float64) float64 { return float64(all[int(p*float64(len(all)))]) / float64(time.Millisecond) }
	return ms(0.5), ms(0.99)
}

// paced starts calls at a fixed rate without waiting for earlier ones, as test/bench's atRate does.
func paced(ctx context.Context, limit time.Duration, rate int, call func(ctx context.Context, n int) error) ([]time.Duration, error) {
	took := make([]time.Duration, max(1, int(limit.Seconds()*float64(rate))))
	g, ctx := errgroup.WithContext(ctx)
	start := time.Now()
	for n := 0; n < len(took) && ctx.Err() == nil; n++ {
		time.Sleep(time.Until(start.Add(time.Duration(n) * time.Second / time.Duration(rate))))
		began := time.Now()
		g.Go(func() error {
			err := call(ctx, n)
			took[n] = time.Since(began)
			return err
		})
	}
	return took, errors.Join(ctx.Err(), g.Wait())
}
