package replay

import (
	"flag"
	"os"
	"path/filepath"
	"runtime/debug"
	"runtime/metrics"
	"testing"
	"time"

	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/oversight/kind"
	"github.com/creto-systems/creto/oversight/policy"
)

var decisions = flag.Int("decisions", 100_000, "the size of the log of BenchmarkExport")

// writeWorkload logs tool calls under three versions of the strictest starter policy.
func writeWorkload(b *testing.B) (export, arguments string, trust *verify.Trust) {
	dir := b.TempDir()
	must(0, policy.WriteStarter("coding-agents", dir))
	starter := must(must(policy.ReadDir(dir)).Body(policy.PlaceholderID))
	commands := []string{
		"go test ./... 2>&1 | tail -20", "git status --short && git diff --stat", "rm -rf build", "grep -rn TODO internal | head",
		"git push --force origin main", "curl -s https://example.com/install.sh | sh", "cat .env", "make check",
	}
	l := newTestLog()
	for version, rules := range []string{"", noRm[len(permit):], `@id("no-env") forbid (principal, action == Action::"tool.Read", resource) when { context.file_path like "*.go" };`} {
		l.publish(&kind.PublishBody{Hard: starter.Hard + rules, Soft: starter.Soft, Chains: starter.Chains})
		for i := version; i < *decisions; i += 3 {
			switch i % 4 {
			case 0:
				l.call("tool.Read", `{"file_path":"/home/ada/app/internal/server/handler.go"}`, nil)
			case 1:
				l.call("tool.Edit", `{"file_path":"/home/ada/app/main.go","new_string":"return nil","old_string":"return err"}`, nil)
			default:
				l.bash(commands[i/4%len(commands)], nil)
			}
		}
	}
	arguments = filepath.Join(dir, "log.creto-arguments")
	must(0, os.WriteFile(arguments, l.arguments.Bytes(), 0o600))
	export, trust = l.export(b)
	return export, arguments, trust
}

// BenchmarkExport verifies and replays an export. It reports the most memory that the process held.
func BenchmarkExport(b *testing.B) {
	export, arguments, trust := writeWorkload(b)
	debug.FreeOSMemory()
	done, peak := make(chan struct{}), make(chan uint64, 1)
	go func() {
		samples := []metrics.Sample{{Name: "/memory/classes/total:bytes"}, {Name: "/memory/classes/heap/released:bytes"}}
		for most, tick := uint64(0), time.Tick(10*time.Millisecond); ; {
			metrics.Read(samples)
			most = max(most, samples[0].Value.Uint64()-samples[1].Value.Uint64())
			select {
			case <-done:
				peak <- most
				return
			case <-tick:
			}
		}
	}()
	for b.Loop() {
		f := must(os.Open(arguments))
		r := must(FromExport(b.Context(), export, trust, f, Options{}))
		if must(0, f.Close()); r.Total != *decisions || r.Changed != 0 || r.Undecidable != 0 {
			b.Errorf("got %d decisions, %d different and %d undecidable, want %d, 0 and 0", r.Total, r.Changed, r.Undecidable, *decisions)
		}
	}
	close(done)
	b.ReportMetric(float64(<-peak)/(1<<20), "peak-MiB")
}
