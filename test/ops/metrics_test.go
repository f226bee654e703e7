package ops

import (
	"maps"
	"regexp"
	"runtime"
	"slices"
	"strings"
	"testing"

	"github.com/creto-systems/creto/server"
	"github.com/creto-systems/creto/test/lane"
)

// metricRow is | `name` | type | unit | labels | meaning |.
var metricRow = regexp.MustCompile("(?m)^\\| `([a-z_:0-9]+)` \\| ([a-z]+) \\| ([^|]+) \\| ([^|]*) \\| (.+) \\|$")

type documented struct {
	typ, unit, meaning string
	labels             []string
}

// documentedMetrics reads the tables of docs/reference/metrics.md.
func documentedMetrics(t *testing.T) map[string]documented {
	t.Helper()
	out := make(map[string]documented)
	for _, m := range metricRow.FindAllStringSubmatch(read(t, "docs/reference/metrics.md"), -1) {
		if _, twice := out[m[1]]; twice {
			t.Errorf("docs/reference/metrics.md lists %s twice", m[1])
		}
		d := documented{typ: m[2], unit: strings.TrimSpace(m[3]), meaning: strings.TrimSpace(m[5])}
		for _, l := range regexp.MustCompile("`([a-z_]+)`").FindAllStringSubmatch(m[4], -1) {
			d.labels = append(d.labels, l[1])
		}
		slices.Sort(d.labels)
		out[m[1]] = d
	}
	if len(out) == 0 {
		t.Fatal("docs/reference/metrics.md lists no metric in rows of the form | `name` | type | unit | labels | meaning |")
	}
	return out
}

// gatewayMetric matches the metrics of gateways, which a development node does not serve.
var gatewayMetric = regexp.MustCompile("creto_(?:inference|mcp)_")

// gatewayRow is | `name` | type | labels | meaning |.
var gatewayRow = regexp.MustCompile("(?m)^\\| `(" + gatewayMetric.String() + "[a-z_]+)` \\| ([a-z]+) \\|")

// nodeAndGatewayMetrics returns the metrics that alerts, panels and runbooks can use.
func nodeAndGatewayMetrics(t *testing.T) map[string]documented {
	t.Helper()
	out := documentedMetrics(t)
	for _, m := range gatewayRow.FindAllStringSubmatch(read(t, "docs/reference/metrics.md"), -1) {
		out[m[1]] = documented{typ: m[2]}
	}
	return out
}

// docs/reference/metrics.md lists each of a node's own metrics with its type and labels, and none that a node lacks.
func TestMetricsAreDocumented(t *testing.T) {
	lane.Integration(t)
	lane.Reads(t, "docs")
	d := startDev(t, server.DevConfig{})
	for _, s := range d.Servers() {
		service(t, d, client(t, d, d.ReadToken, s.GRPCAddr()))
	}
	given := make(map[string]*metric)
	for _, s := range d.Servers() {
		for name, m := range scrape(t, s) {
			if have := given[name]; have != nil {
				maps.Copy(have.labels, m.labels)
				continue
			}
			given[name] = m
		}
	}
	docs := documentedMetrics(t)
	for _, name := range slices.Sorted(maps.Keys(given)) {
		m := given[name]
		labels := slices.Sorted(maps.Keys(m.labels))
		d, ok := docs[name]
		if !ok && (strings.HasPrefix(name, "go_") || strings.HasPrefix(name, "process_")) {
			continue // the page lists only the standard metrics that alerts and panels use
		}
		if !ok {
			t.Errorf("docs/reference/metrics.md lacks a row:\n| `%s` | %s | UNIT | %s | %s |", name, m.typ, quoteAll(labels), m.help)
			continue
		}
		if d.typ != m.typ {
			t.Errorf("%s: docs/reference/metrics.md says %s, it is a %s", name, d.typ, m.typ)
		}
		if !slices.Equal(d.labels, labels) {
			t.Errorf("%s: docs/reference/metrics.md says labels %v, it has %v", name, d.labels, labels)
		}
		if m.help == "" || d.unit == "" || d.meaning == "" {
			t.Errorf("%s: a help text, a unit or a meaning is missing", name)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(docs)) {
		if given[name] == nil && (runtime.GOOS == "linux" || !strings.HasPrefix(name, "process_")) {
			t.Errorf("docs/reference/metrics.md lists %s, which no node of a cluster gives", name)
		}
	}
}

func quoteAll(list []string) string {
	var out []string
	for _, s := range list {
		out = append(out, "`"+s+"`")
	}
	return strings.Join(out, ", ")
}
