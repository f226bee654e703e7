package reconcile

import (
	"bufio"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"github.com/creto-systems/creto/meter/kind"
)

// BenchmarkMillionCalls reports the peak memory of the process, so run it alone. A tenth of the
// calls differ, and another tenth are only at the provider.
func BenchmarkMillionCalls(b *testing.B) {
	const n = 1_000_000
	id := func(i int) string { return fmt.Sprintf("req_%024d", i) }
	f := must(os.Create(filepath.Join(b.TempDir(), "calls.jsonl")))
	w := bufio.NewWriter(f)
	for i := range n + n/10 {
		fmt.Fprint(w, bedrock(id(i), fmt.Sprint(10*i+10), bedrockUsage))
	}
	if err := w.Flush(); err != nil || f.Close() != nil {
		b.Fatal("cannot write the file: ", err)
	}
	log := logOf(n, func(i int) testCall {
		if i%10 == 0 {
			return testCall{id: id(i), at: time.Hour, model: "other"}
		}
		return testCall{id: id(i), at: time.Hour}
	})
	defer limitHeap()()
	for b.Loop() {
		p := must(load(b.Context(), filesAt(f.Name()), "", false))
		body := &kind.ReconcileBody{From: midnight.UnixNano(), To: midnight.AddDate(0, 0, 1).UnixNano(), LogSize: 1 << 40}
		if must(p.compare(b.Context(), log, body, true, io.Discard)); body.Different != n/10 || body.OnlyProvider != n/10 {
			b.Fatal(Summary(body))
		}
	}
	var usage syscall.Rusage
	if err := syscall.Getrusage(syscall.RUSAGE_SELF, &usage); err != nil {
		b.Fatal(err)
	}
	b.ReportMetric(float64(usage.Maxrss)/1024, "peak-MiB")
}
