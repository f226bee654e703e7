//go:build linux

package company

import (
	"net"
	"strconv"
	"strings"
	"testing"

	"github.com/creto-systems/creto/test/internal/expect"
)

// drainIsForgotten: the operator drains a node for maintenance, and does not restart it. Setup says so
// with and without --ssh, and restarts the node once the operator agrees.
func drainIsForgotten(t *testing.T, c *company) {
	drained := c.hosts[1]
	ip, port, err := net.SplitHostPort(drained.addr)
	expect.NoError(t, err)
	base, err := strconv.Atoi(port)
	expect.NoError(t, err)
	c.operator.clusterAdmin.creto(t, "cluster", "drain", "--addr", net.JoinHostPort(ip, strconv.Itoa(base+1)))

	for flags, want := range map[string]string{
		"":      "ssh " + ip + " sudo systemctl restart creto",
		"--ssh": "restart the drained node on " + drained.addr,
	} {
		r := c.operator.try(t, strings.Fields("setup creto.yaml "+flags)...)
		if output := r.stdout + r.stderr; r.code != 6 || !strings.Contains(output, want) || strings.Contains(output, "Nothing to do") {
			t.Errorf("want exit code 6, %q and no match:\n%s", want, r)
		}
	}
	if _, restarts := c.setupOverSSH(t, func() {}); restarts != 1 {
		t.Errorf("got %d restarts, want only that of the drained node", restarts)
	}
}
