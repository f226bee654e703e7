package gateway

import (
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"go.yaml.in/yaml/v3"

	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/server/datadir"
	"github.com/creto-systems/creto/test/cluster"
	"github.com/creto-systems/creto/test/fakes/provider"
	"github.com/creto-systems/creto/test/ports"
)

// nodeRunsTheGateway follows the first node's own gateway from an empty cluster to a shutdown.
func nodeRunsTheGateway(t *testing.T, s *scenario) {
	var pool ports.Pool
	t.Cleanup(pool.Close)
	api, err := pool.Take()
	must(t, err)
	node, p, a := s.cluster.Nodes[0], s.newProvider(), s.newAgent(dollar)
	g := &gateway{s: s, dir: t.TempDir()}
	g.ready.Store(&readyFile{InferenceURL: "http://" + api + "/inference/v1", MetricsURL: "http://" + node.Metrics + "/metrics"})
	writeFile(t, g.path("provider.key"), providerKey)
	configure := func(config object) {
		text, err := yaml.Marshal(config)
		must(t, err)
		writeFile(t, g.path("gateway.yaml"), string(text))
	}
	nodeFile := filepath.Join(node.Dir, datadir.ConfigFile)
	original, err := os.ReadFile(nodeFile)
	must(t, err)
	start := func(config []byte) {
		if s.cluster.Running(0) {
			_, err := s.cluster.Terminate(0)
			must(t, err)
		}
		writeFile(t, nodeFile, string(config))
		must(t, s.cluster.StartNode(0))
		must(t, s.cluster.WaitReady(t.Context()))
	}
	startFor := func(tenant nhi.ID) {
		start(fmt.Appendf(nil, "%splain_api: true\ninference: {tenant: %s, config: %q, key_file: %q}\n",
			strings.Replace(string(original), "listen:\n", "listen:\n    api: "+api+"\n", 1), tenant, g.path("gateway.yaml"), g.path("gateway.key")))
	}
	signal := func(sig os.Signal) {
		process, err := os.FindProcess(s.cluster.PID(0))
		must(t, err)
		must(t, process.Signal(sig))
	}
	awaitError := func(code string) {
		t.Helper()
		waitFor(t, code, func() bool { return g.send(a, request{}).errorCode() == code })
		g.fail(a, request{api: messages}, http.StatusServiceUnavailable, code)
	}
	register := func() string {
		return s.run(t, "inference", "register", "--name", "node-gateway", "--dir", g.dir, "-q")
	}
	records := func() int {
		return len(strings.Fields(s.run(t, "event", "list", "--kind", "upstream.record", "--limit", "0", "-q")))
	}
	earlier := records() // by the gateways of other cases
	id := register()     // it also writes a separate gateway's file

	// The node runs without a valid file, and without the tenant.
	startFor(nhi.ID{15: 1})
	awaitError("gateway_not_started")
	equal(t, "not ready in the metrics", g.hasMetric("ready 0"), true)
	configure(passThrough(p, nil))
	signal(syscall.SIGHUP)
	awaitError("gateway_identity_invalid")

	// The node checks the identity's roles, and the gateway starts as soon as it has its own.
	s.run(t, "role", "set", id, "--none")
	config := passThrough(p, nil)
	config["wait"] = "1m"
	configure(config)
	startFor(s.id)
	awaitError("gateway_identity_invalid")
	register()
	waitFor(t, "the gateway to start", func() bool { return g.hasMetric("ready 1") })
	equal(t, "a complete stream", g.succeed(a, request{api: messages, stream: true}).complete(), true)
	g.fail(a, request{model: "unknown", size: 9 << 20}, http.StatusBadRequest, "model_not_priced") // above the node's own limit

	// A node that is not from setup serves its own file, and records each change of it.
	awaitRecords := func(n int) {
		t.Helper()
		waitFor(t, "the record of the deployments", func() bool { return records() == earlier+n })
	}
	awaitRecords(1)

	running := g.startStream(a, request{}, "a")
	configure(withFallback(deployment("next", p, object{"model": provider.Small})))
	signal(syscall.SIGHUP)
	waitFor(t, "a reload", func() bool { return g.hasMetric(`reloads_total{result="success"} 1`) })
	equal(t, "deployment", g.succeed(a, smart).Header.Get("Creto-Deployment"), "next")
	awaitRecords(2)

	signal(syscall.SIGTERM)
	waitFor(t, "the gateway to drain", func() bool { return g.hasMetric("ready 0") })
	g.fail(a, smart, http.StatusServiceUnavailable, "draining")
	waitFor(t, "the node to be unready", func() bool {
		_, err := cluster.Get(t.Context(), "http://"+node.Metrics+"/readyz", "")
		return err != nil
	})
	p.Release("a")
	running.finishStream(t)
	waitFor(t, "the node to stop", func() bool { return !s.cluster.Running(0) })
	code, err := s.cluster.Exit(0)
	must(t, err)
	equal(t, "exit code", code, 0)
	start(original) // without a gateway, so nothing is settled from the spool
	equal(t, "settled calls", s.audit().settledCalls, 3)

	log := string(readFiles(t, node.Log))
	equal(t, "warnings about the tenant", strings.Count(log, "tenant "+s.id.String()+" does not exist, or"), 1)
}
