package ops

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"math"
	"net"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"go.yaml.in/yaml/v3"

	"github.com/creto-systems/creto/meter/kind"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	"github.com/creto-systems/creto/server"
	"github.com/creto-systems/creto/test/lane"
)

// clusterName is the label that the scraped nodes get; Grafana's $cluster.
const clusterName = "c"

// prometheus is a real Prometheus server that scrapes a cluster each second, with the configuration and the rules that are shipped.
type prometheus struct {
	t   *testing.T
	url string
}

// sample is one series of an instant query's answer.
type sample struct {
	Labels map[string]string
	Value  float64
}

// startPrometheus starts a server that ends with the test. Of the shipped configuration the addresses and the interval are changed,
// and that a development cluster is scraped in plain.
func startPrometheus(t *testing.T, nodes []*server.Server) *prometheus {
	t.Helper()
	path := tool(t, "prometheus", "prometheus")
	var cfg map[string]any
	if err := yaml.Unmarshal([]byte(read(t, "deploy/prometheus/prometheus.yaml")), &cfg); err != nil {
		t.Fatal(err)
	}
	cfg["global"] = map[string]any{"scrape_interval": "1s", "evaluation_interval": "1s"}
	abs, err := filepath.Abs(filepath.Join(root, rulesFile))
	if err != nil {
		t.Fatal(err)
	}
	cfg["rule_files"] = []any{abs}
	scrape := cfg["scrape_configs"].([]any)[0].(map[string]any)
	delete(scrape, "tls_config")
	scrape["scheme"] = "http"
	static := scrape["static_configs"].([]any)[0].(map[string]any)
	var targets []any
	for _, s := range nodes {
		targets = append(targets, s.MetricsAddr())
	}
	static["targets"], static["labels"] = targets, map[string]any{"cluster": clusterName}
	b, err := yaml.Marshal(cfg)
	if err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	file := filepath.Join(dir, "prometheus.yaml")
	if err := os.WriteFile(file, b, 0o600); err != nil {
		t.Fatal(err)
	}
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	addr := l.Addr().String()
	l.Close()
	ctx, cancel := context.WithCancel(context.WithoutCancel(t.Context()))
	c := exec.CommandContext(ctx, path, "--config.file="+file, "--storage.tsdb.path="+filepath.Join(dir, "data"), "--web.listen-address="+addr, "--log.level=warn")
	c.Env = append(os.Environ(), "GOMAXPROCS=1")
	var out bytes.Buffer
	c.Stdout, c.Stderr = &out, &out
	if err := c.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		cancel()
		_ = c.Wait() // it was killed
		if t.Failed() {
			t.Logf("prometheus said:\n%s", out.String())
		}
	})
	p := &prometheus{t: t, url: "http://" + addr}
	eventually(t, "Prometheus", func() bool {
		code, _, err := get(t.Context(), p.url+"/-/ready")
		return err == nil && code == 200
	})
	return p
}

// api asks for a page of the HTTP API.
func (p *prometheus) api(path string, into any) error {
	code, text, err := get(p.t.Context(), p.url+path)
	if err != nil {
		return err
	}
	var answer struct {
		Status, Error string
		Data          json.RawMessage
	}
	if err := json.Unmarshal([]byte(text), &answer); err != nil {
		return fmt.Errorf("answer %d: %w", code, err)
	}
	if answer.Status != "success" {
		return fmt.Errorf("answer %d: %s", code, answer.Error)
	}
	return json.Unmarshal(answer.Data, into)
}

// query evaluates an expression now. Values that are no numbers are left out: a quantile of nothing.
func (p *prometheus) query(expr string) ([]sample, error) {
	var data struct {
		ResultType string
		Result     json.RawMessage
	}
	if err := p.api("/api/v1/query?query="+url.QueryEscape(expr), &data); err != nil {
		return nil, err
	}
	type value struct {
		Metric map[string]string
		Value  [2]any
	}
	var list []value
	if data.ResultType == "scalar" {
		list = make([]value, 1)
		if err := json.Unmarshal(data.Result, &list[0].Value); err != nil {
			return nil, err
		}
	} else if err := json.Unmarshal(data.Result, &list); err != nil {
		return nil, err
	}
	var out []sample
	for _, x := range list {
		text, _ := x.Value[1].(string)
		v, err := strconv.ParseFloat(text, 64)
		if err != nil {
			return nil, err
		}
		if !math.IsNaN(v) {
			out = append(out, sample{x.Metric, v})
		}
	}
	return out, nil
}

var window = regexp.MustCompile(`\[(\d+)([smhd])\]`)

// quick is an alert's expression whose windows are sixtieths of what is shipped, and at least five seconds: what an alert looks back
// on is over in seconds.
func quick(expr string) string {
	return window.ReplaceAllStringFunc(expr, func(w string) string {
		m := window.FindStringSubmatch(w)
		n, err := strconv.Atoi(m[1])
		if err != nil {
			return w
		}
		unit := map[string]time.Duration{"s": time.Second, "m": time.Minute, "h": time.Hour, "d": 24 * time.Hour}[m[2]]
		return fmt.Sprintf("[%ds]", max(5, int((time.Duration(n)*unit/60).Seconds())))
	})
}

// fires says whether an alert's expression holds now, whatever its "for" is.
func (p *prometheus) fires(alert string) bool {
	p.t.Helper()
	for _, r := range rules(p.t) {
		if r.Alert != alert {
			continue
		}
		got, err := p.query(quick(r.Expr))
		if err != nil {
			p.t.Fatalf("%s: %v", alert, err)
		}
		return len(got) > 0
	}
	p.t.Fatalf("there is no alert %s", alert)
	return false
}

// wantFires waits until an alert's expression holds, wantClear until it does not.
func (p *prometheus) wantFires(alerts ...string) {
	p.t.Helper()
	for _, a := range alerts {
		eventually(p.t, a+" fires", func() bool { return p.fires(a) })
	}
}

func (p *prometheus) wantClear(alerts ...string) {
	p.t.Helper()
	for _, a := range alerts {
		eventually(p.t, a+" is over", func() bool { return !p.fires(a) })
	}
}

// neverHere are metrics of alerts that a healthy cluster without witnesses or authorities does not give before something happens: a
// counter with labels has no series before its first count. The alerts' unit tests have them fire.
var neverHere = map[string]string{}

// A real Prometheus, which scrapes a cluster of three nodes under load as deploy/prometheus says, evaluates every panel of the
// dashboard and every rule: each panel shows series, each rule is evaluated without an error on metrics that are there, and on a
// cluster that is well no alert is firing or pending.
func TestDashboardAndRulesOnACluster(t *testing.T) {
	lane.System(t)
	d := startDev(t, server.DevConfig{})
	p := startPrometheus(t, d.Servers())
	stop := load(t, d)
	defer stop()

	eventually(t, "three targets", func() bool {
		got, err := p.query(`up{job="creto"} == 1`)
		return err == nil && len(got) == 3
	})
	panels := 0
	for _, q := range dashboard(t).queries() {
		expr := strings.NewReplacer("$__rate_interval", "10s", "$cluster", clusterName).Replace(q.expr)
		var last error
		var got []sample
		eventually(t, q.panel+": "+expr, func() bool {
			got, last = p.query(expr)
			if last != nil {
				t.Fatalf("panel %q: %s: %v", q.panel, expr, last)
			}
			// This cluster has neither a gateway nor a Vault token.
			return len(got) > 0 || gatewayMetric.MatchString(expr) || strings.Contains(expr, "(creto_vault_token_expires_seconds")
		})
		panels++
		for _, s := range got {
			if q.legend != "" && !legendIsThere(q.legend, s.Labels) {
				t.Errorf("panel %q: its legend %q names what series %v have not", q.panel, q.legend, s.Labels)
				break
			}
		}
	}
	// What the variables and the annotations ask for.
	var values []string
	if err := p.api("/api/v1/label/cluster/values?match[]=creto_ready", &values); err != nil || len(values) != 1 || values[0] != clusterName {
		t.Errorf("variable cluster: got %v, %v, want %s", values, err, clusterName)
	}
	if _, err := p.query(strings.ReplaceAll(dashboard(t).Annotations.List[0].Expr, "$cluster", clusterName)); err != nil {
		t.Errorf("annotations: %v", err)
	}

	var data struct {
		Groups []struct {
			Rules []struct {
				Name, Health, LastError, State string
				Query                          string
			}
		}
	}
	eventually(t, "an evaluation of every rule", func() bool {
		if err := p.api("/api/v1/rules", &data); err != nil || len(data.Groups) == 0 {
			return false
		}
		for _, g := range data.Groups {
			for _, r := range g.Rules {
				if r.Health == "unknown" {
					return false
				}
			}
		}
		return true
	})
	n := 0
	for _, g := range data.Groups {
		for _, r := range g.Rules {
			n++
			if r.Health != "ok" {
				t.Errorf("%s: got health %q, %s", r.Name, r.Health, r.LastError)
			}
			// One that waits for its time to be over is no alarm: a gauge of a moment, read once, makes it begin to wait.
			if r.State == "firing" {
				t.Errorf("%s fires on a cluster that is well", r.Name)
			}
			for _, name := range metricName.FindAllString(r.Query, -1) {
				got, err := p.query(name + `{cluster="` + clusterName + `"}`)
				if err != nil || len(got) == 0 && neverHere[name] == "" && !gatewayMetric.MatchString(name) {
					t.Errorf("%s looks at %s, of which there is no series (%v)", r.Name, name, err)
				}
				if len(got) > 0 && neverHere[name] != "" {
					t.Errorf("%s is there, and said not to be: %s", name, neverHere[name])
				}
			}
		}
	}
	if want := len(rules(t)); n != want {
		t.Errorf("got %d rules, want %d", n, want)
	}
	t.Logf("%d queries of the dashboard, %d rules", panels, n)
}

var legendLabel = regexp.MustCompile(`\{\{ *([a-z_]+) *\}\}`)

func legendIsThere(legend string, labels map[string]string) bool {
	for _, m := range legendLabel.FindAllStringSubmatch(legend, -1) {
		if labels[m[1]] == "" {
			return false
		}
	}
	return true
}

// load has a service record events, some of them refused, and calls that fail, until it is stopped.
func load(t *testing.T, d *server.Dev) (stop func()) {
	t.Helper()
	var addrs []string
	for _, s := range d.Servers() {
		addrs = append(addrs, s.GRPCAddr())
	}
	c := client(t, d, d.ReadToken, addrs...)
	a := service(t, d, c)
	refused := kind.QuotaBody{Account: d.Tenant, Meter: "refused", Period: kind.Total, Mode: kind.Block}
	do(t, authority(t, d, c), kind.Set, &refused)
	done, stopped := make(chan struct{}), make(chan struct{})
	go func() {
		defer close(stopped)
		tick := time.NewTicker(20 * time.Millisecond)
		defer tick.Stop()
		for i := 0; ; i++ {
			select {
			case <-done:
				return
			case <-tick.C:
			}
			// Some are refused, and some fail: that is what panels show.
			_ = spend(t, a, "tokens")
			if i%10 == 0 {
				_ = spend(t, a, "refused")
				_, _ = cretov1.NewEventServiceClient(c).GetEvent(t.Context(), &cretov1.GetEventRequest{Tenant: d.Tenant[:], Index: 1 << 40})
			}
		}
	}()
	return func() { close(done); <-stopped }
}
