package server

import (
	"context"
	"io"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"

	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	"github.com/creto-systems/creto/server/datadir"
	"github.com/creto-systems/creto/test/lane"
)

// A node that is told otherwise of leap seconds than the others is not ready and says why, while they are; it goes on voting and
// recording; told the same, it is ready.
func TestMixedLeapModes(t *testing.T) {
	lane.Integration(t)
	var alike atomic.Bool
	c := startDev(t, DevConfig{configure: func(i int, cfg *datadir.Config) {
		if i == 2 && !alike.Load() {
			cfg.Time.Leap = datadir.LeapStep
		}
	}})
	ready := func(i int) (int, string) {
		return httpGet(t, "http://"+c.Servers()[i].MetricsAddr()+"/readyz")
	}
	eventually(t, "the third node is not ready", func() bool {
		code, text := ready(2)
		return code == http.StatusServiceUnavailable && strings.Contains(text, "time.leap is step on this node")
	})
	for i := range 2 {
		eventually(t, "the others are ready", func() bool { code, _ := ready(i); return code == http.StatusOK })
	}
	// A certificate needs only a majority of the clocks, so the first ones may lack a node.
	eventually(t, "two that smear and one that steps", func() bool {
		modes := make(map[string]int)
		for _, k := range c.timeStatus(0).GetClocks() {
			modes[k.GetLeap()]++
		}
		return modes[datadir.LeapSmear] == 2 && modes[datadir.LeapStep] == 1
	})
	// It is out of load balancers, and serves who asks it all the same.
	if _, err := cretov1.NewClusterServiceClient(c.dial(2, "", true)).Status(t.Context(), &cretov1.StatusRequest{}); err != nil {
		t.Errorf("status of the third node: %v", err)
	}
	alike.Store(true)
	if err := c.StopNode(2); err != nil {
		t.Fatal(err)
	}
	if err := c.StartNode(context.WithoutCancel(t.Context()), 2); err != nil {
		t.Fatal(err)
	}
	eventually(t, "the third node is ready", func() bool { code, _ := ready(2); return code == http.StatusOK })
}

// httpGet fetches a page.
func httpGet(t *testing.T, url string) (int, string) {
	t.Helper()
	tr := &http.Transport{DisableKeepAlives: true}
	defer tr.CloseIdleConnections()
	resp, err := (&http.Client{Transport: tr}).Get(url)
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	b, err := io.ReadAll(io.LimitReader(resp.Body, 1<<20))
	if err != nil {
		t.Fatal(err)
	}
	return resp.StatusCode, string(b)
}
