package ops

import (
	"encoding/json"
	"slices"
	"strings"
	"testing"

	"github.com/creto-systems/creto/test/lane"
)

// A dashboardFile is what Grafana reads of deploy/grafana/creto.json.
type dashboardFile struct {
	Title, UID    string
	SchemaVersion int
	Panels        []panel
	Templating    struct {
		List []struct {
			Name, Type string
			Query      json.RawMessage
			Datasource dataSource
		}
	}
	Annotations struct {
		List []struct {
			Name, Expr string
			Datasource dataSource
		}
	}
	Time struct{ From, To string }
}

type dataSource struct{ Type, UID string }

type panel struct {
	ID          int
	Type, Title string
	Datasource  dataSource
	GridPos     struct{ X, Y, W, H int }
	FieldConfig struct {
		Defaults struct {
			Unit       string
			Thresholds struct {
				Mode  string
				Steps []struct {
					Color string
					Value *float64
				}
			}
		}
	}
	Targets []struct {
		RefID, Expr, LegendFormat string
		Range, Instant            bool
		Datasource                dataSource
	}
}

// dashQuery is one query of a panel.
type dashQuery struct{ panel, expr, legend string }

func dashboard(t *testing.T) *dashboardFile {
	t.Helper()
	d := new(dashboardFile)
	if err := json.Unmarshal([]byte(read(t, "deploy/grafana/creto.json")), d); err != nil {
		t.Fatal(err)
	}
	return d
}

func (d *dashboardFile) queries() (out []dashQuery) {
	for _, p := range d.Panels {
		for _, q := range p.Targets {
			out = append(out, dashQuery{p.Title, q.Expr, q.LegendFormat})
		}
	}
	return out
}

// The units that panels may use, of Grafana's list.
var units = []string{"short", "none", "s", "ops", "bytes", "percentunit"}

// The dashboard is JSON that Grafana imports: what its format demands, panels that neither overlap nor share an id, each about
// metrics that exist, within its cluster, from the data source that is chosen on top.
func TestDashboard(t *testing.T) {
	lane.Reads(t, "docs")
	d := dashboard(t)
	if d.Title == "" || d.UID == "" || len(d.UID) > 40 || d.Time.From == "" || d.Time.To != "now" {
		t.Errorf("got title %q, uid %q, time %v, want all", d.Title, d.UID, d.Time)
	}
	if d.SchemaVersion < 36 { // since then a data source is an object of type and uid, as here
		t.Errorf("got schema version %d, want 36 or newer", d.SchemaVersion)
	}
	var vars []string
	for _, v := range d.Templating.List {
		vars = append(vars, v.Name+" "+v.Type)
		if len(v.Query) == 0 {
			t.Errorf("variable %s asks nothing", v.Name)
		}
	}
	if !slices.Equal(vars, []string{"datasource datasource", "cluster query"}) {
		t.Errorf("got variables %v", vars)
	}
	chosen := dataSource{"prometheus", "${datasource}"}
	if got := d.Templating.List[1].Datasource; got != chosen {
		t.Errorf("variable cluster asks %v", got)
	}
	if len(d.Annotations.List) != 1 || d.Annotations.List[0].Datasource != chosen || d.Annotations.List[0].Expr == "" {
		t.Errorf("got annotations %v", d.Annotations.List)
	}
	docs, ids, shown := nodeAndGatewayMetrics(t), make(map[int]bool), make(map[string]bool)
	for i, p := range d.Panels {
		if p.ID <= 0 || ids[p.ID] {
			t.Errorf("panel id %d is none, or stands there twice", p.ID)
		}
		ids[p.ID] = true
		g := p.GridPos
		if p.Title == "" || g.W < 1 || g.H < 1 || g.X < 0 || g.Y < 0 || g.X+g.W > 24 {
			t.Errorf("panel %d, %q, lies at %+v: outside the page", p.ID, p.Title, g)
		}
		for _, q := range d.Panels[:i] {
			b := q.GridPos
			if g.X < b.X+b.W && b.X < g.X+g.W && g.Y < b.Y+b.H && b.Y < g.Y+g.H {
				t.Errorf("panels %q and %q overlap", p.Title, q.Title)
			}
		}
		switch p.Type {
		case "row":
			continue
		case "stat", "timeseries":
		default:
			t.Errorf("panel %q is a %q", p.Title, p.Type)
		}
		if p.Datasource != chosen {
			t.Errorf("panel %q asks %v", p.Title, p.Datasource)
		}
		if !slices.Contains(units, p.FieldConfig.Defaults.Unit) {
			t.Errorf("panel %q has unit %q, want one of %v", p.Title, p.FieldConfig.Defaults.Unit, units)
		}
		// The first step of a scale is its base, which has no value; the others rise.
		for k, s := range p.FieldConfig.Defaults.Thresholds.Steps {
			steps := p.FieldConfig.Defaults.Thresholds.Steps
			if (s.Value == nil) != (k == 0) || s.Color == "" || k > 1 && *s.Value <= *steps[k-1].Value {
				t.Errorf("panel %q: its thresholds do not rise from a base", p.Title)
			}
		}
		if len(p.Targets) == 0 {
			t.Errorf("panel %q shows nothing", p.Title)
		}
		refs := make(map[string]bool)
		for _, q := range p.Targets {
			if q.RefID == "" || refs[q.RefID] || q.Range == q.Instant || q.Instant != (p.Type == "stat") || q.Datasource != chosen {
				t.Errorf("panel %q: query %q has no id of its own, is not of its panel's kind, or asks %v", p.Title, q.RefID, q.Datasource)
			}
			refs[q.RefID] = true
			names := metricName.FindAllString(q.Expr, -1)
			if len(names) == 0 || !strings.Contains(q.Expr, `cluster="$cluster"`) {
				t.Errorf("panel %q: %s names no metric or no cluster", p.Title, q.Expr)
			}
			for _, name := range names {
				shown[name] = true
				if !knownMetric(docs, name) {
					t.Errorf("panel %q shows %s, which docs/reference/metrics.md does not list", p.Title, name)
				}
			}
		}
	}
	// Whoever is woken by an alert finds what it looks at on the dashboard.
	for _, r := range rules(t) {
		for _, name := range metricName.FindAllString(r.Expr, -1) {
			if !shown[name] && !slices.Contains([]string{"process_max_fds"}, name) {
				t.Errorf("%s looks at %s, which no panel shows", r.Alert, name)
			}
		}
	}
}
