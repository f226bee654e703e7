package hosts

import (
	"crypto/rand"
	"errors"
	"os"
	"strings"
	"testing"

	"github.com/creto-systems/creto/gateway"
	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/ops/doctor"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	"github.com/creto-systems/creto/setup/recovery"
	"github.com/creto-systems/creto/setup/spec"
)

func healthyProbe(sum string) Probe {
	return Probe{configSum: sum, Status: &cretov1.StatusResponse{
		LeaderId: "leader", SupportedLevel: level.Supported, Reload: new(cretov1.ReloadStatus), Gateways: []*cretov1.GatewayStatus{{Name: "inference"}},
	}}
}

func TestNeedOf(t *testing.T) {
	fail := func(problem string) func(*Probe) { return func(p *Probe) { p.Status.Gateways[0].Error = problem } }
	for name, c := range map[string]struct {
		edit   func(*Probe)
		sum    string
		action Action
		health Health
	}{
		"healthy":               {func(*Probe) {}, "same", None, Serving},
		"silent":                {func(p *Probe) { *p = Probe{err: errors.New("refused")} }, "same", Start, Down},
		"other settings":        {func(*Probe) {}, "other", Update, Serving},
		"drained":               {func(p *Probe) { p.Status.Draining = true }, "same", Restart, Down},
		"drained, and outdated": {func(p *Probe) { p.Status.Draining = true }, "other", Update, Down},
		"missing key":           {fail("no key"), "same", Repair, Down},
		"no gateway":            {func(p *Probe) { p.Status.Gateways = nil }, "same", Repair, Down},
		"no leader":             {func(p *Probe) { p.Status.Gateways, p.Status.LeaderId = nil, "" }, "same", None, Down},
		"no tenant":             {fail(doctor.NoTenant), "same", None, Down},
		"no prices":             {fail(gateway.NoPriceBook), "same", None, Unpriced},
	} {
		p := healthyProbe("same")
		c.edit(&p)
		got := needOf("host", p, c.sum)
		if got.Action != c.action || got.Health != c.health {
			t.Errorf("%s: got %+v, want action %d and health %d", name, got, c.action, c.health)
		}
		if (got.Why == "") != (got.Health == Serving) {
			t.Errorf("%s: got the reason %q with health %d", name, got.Why, got.Health)
		}
	}
}

func TestPlanNamesTheChangedSettings(t *testing.T) {
	const (
		provider = `providers: [{name: p, url: "https://models.example.org/v1", key_file: git.token}]`
		reload   = ", which needs no restart"
		restart  = ", which restarts its node"
	)
	for _, c := range []struct{ from, to, token, want string }{
		{token: "another", want: "(git.token)" + reload},
		{from: "models.example", to: "other.example", want: "(providers)" + reload},
		{from: "admins:", to: "node: {plain_api: false}\nadmins:", token: "another", want: "(git.token)" + reload},
		{from: "admins:", to: "admission: commit\nadmins:", want: "(admission)" + restart},
		{from: "admins:", to: "backups: s3://b\narchive: s3://a\nadmins:", want: "(archive, backups)" + restart},
		{from: "admins:", to: "mcp_servers: [{name: a, url: 'https://a.example.org'}]\nadmins:", want: "(mcp_servers)" + restart},
		{from: "admins:", to: "mail: {smtp: 'relay:25', from: a@example.org}\nadmins:", want: "(mail)" + restart},
		{from: "admins:", to: "teams: [{name: t, budget: 1USD/day, workloads: [{name: w, owner: ada, claims: {repository_id: 1, event_name: push}}]}]\nadmins:", want: "(workloads)" + restart},
		{from: provider, to: "", want: "(git.token, providers)" + restart},
	} {
		before := orPanic(load(t, provider))
		s := &Set{Config: Config{File: before, Recovery: &recovery.File{Data: *orPanic(recovery.NewData(rand.Reader))}}}
		s.Probes = []Probe{healthyProbe(orPanic(s.settings(0)).sum())}
		s.Known = orPanic(s.Remember())

		text := strings.Replace(string(orPanic(os.ReadFile(before.Path))), c.from, c.to, 1)
		orPanic(0, os.WriteFile(before.Path, []byte(text), 0o600))
		if c.token != "" {
			orPanic(0, os.WriteFile(before.Providers[0].KeyFile, []byte(c.token), 0o600))
		}
		s.File = orPanic(spec.Load(before.Path))
		s.Known = orPanic(s.Remember()) // a run without --ssh leaves the node as it is
		if got, want := orPanic(s.Needs())[0].change.describe("host"), "update the settings on host "+c.want; got != want {
			t.Errorf("got %q, want %q", got, want)
		}
		s.Known = nil
		if got := orPanic(s.Needs())[0].change.describe("host"); !strings.HasSuffix(got, "host, with a drain and restart if a reload is not enough") {
			t.Errorf("got %q without creto.state, want no claim about the change", got)
		}
	}
}
