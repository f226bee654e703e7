package gateway

import (
	"slices"
	"testing"
)

func TestReloadKeepsUnchangedDeployments(t *testing.T) {
	load := func(text string) (*Config, *router) {
		t.Helper()
		c, err := loadConfig(t, text)
		if err != nil {
			t.Fatal(err)
		}
		r, err := newRouter(c)
		if err != nil {
			t.Fatal(err)
		}
		return c, r
	}
	running, old := load("deployments: [{name: a, url: 'http://a', model: m}, {name: b, url: 'http://b', model: m}, {name: any, url: 'http://c'}]")
	_, next := load(`
deployments: [{name: any, url: 'http://c'}, {name: b, url: 'http://moved', model: m}, {name: a, url: 'http://a', model: m}]
aliases: [{name: smart, deployments: [{name: a}, {name: b}]}]`)
	next.keepUnchanged(old)
	smart := next.named["smart"]
	if smart[0].deployment != old.all[0] || smart[1].base.Host != "moved" || next.passthrough[0].deployment != old.all[2] || next.all[2] != old.all[0] {
		t.Errorf("got %+v, want the old a and any, and a new b", next)
	}

	changed := *running
	changed.Deployments, changed.Cluster.TokenFile = nil, "other"
	changed.Wait, changed.Cluster.Addresses = 1, nil
	if got, want := needRestart(running, &changed), []string{"cluster.addresses", "wait"}; !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}
