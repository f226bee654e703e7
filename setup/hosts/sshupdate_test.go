package hosts

import (
	"testing"

	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	"github.com/creto-systems/creto/setup/consent"
	"github.com/creto-systems/creto/setup/spec"
)

func TestConsentToAHostsChange(t *testing.T) {
	plan := func(n Need, gatewayError string) consent.Change {
		p := healthyProbe("sum")
		p.Status.Gateways = []*cretov1.GatewayStatus{{Error: gatewayError}}
		d := &sshDriver{Set: &Set{Config: Config{File: &spec.File{Hosts: []string{"a", "b"}}}, Probes: []Probe{p, p}}}
		return *d.changeFor(n)
	}
	update := func(c change) consent.Change { return plan(Need{Action: Update, change: c}, "") }
	reload := update(change{parts: []string{"providers"}})
	restart := update(change{parts: []string{"providers"}, restart: true})
	unknown := update(change{})
	for _, c := range []struct {
		name             string
		planned, applied consent.Change
		covered          bool
	}{
		{"repair for another reason", plan(Need{Action: Repair}, "timeout"), plan(Need{Action: Repair}, "refused"), true},
		{"reload of other settings", reload, update(change{parts: []string{"git.token", "providers"}}), true},
		{"restart becomes a reload", restart, reload, true},
		{"unknown settings need only a reload", unknown, reload, true},
		{"reload becomes a restart", reload, restart, false},
		{"reload becomes unknown", reload, unknown, false},
		{"unknown settings need a restart", unknown, restart, false},
		{"another host", restart, plan(Need{Host: 1, Action: Update}, ""), false},
		{"the node has stopped", restart, plan(Need{Action: Start}, ""), false},
		{"the node was drained", restart, plan(Need{Action: Restart}, ""), false},
	} {
		if c.planned.Text == c.applied.Text {
			t.Errorf("%s: both changes have the text %q", c.name, c.planned.Text)
		}
		var confirmed consent.Confirmed
		confirmed.Add([]consent.Change{c.planned})
		got := confirmed.Use(c.applied.ID)
		if got != c.covered {
			t.Errorf("%s: %q covers %q: got %t, want %t", c.name, c.planned.Text, c.applied.Text, got, c.covered)
		}
	}
}
