package server

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/ops/doctor"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	"github.com/creto-systems/creto/server/datadir"
	"github.com/creto-systems/creto/test/lane"
)

func TestStatusExplainsAGateway(t *testing.T) {
	lane.Integration(t)
	file := filepath.Join(t.TempDir(), "mcp.yaml")
	s := startDev(t, DevConfig{Nodes: 1, configure: func(_ int, c *datadir.Config) {
		c.Listen.API, c.MCP = "127.0.0.1:0", datadir.MCPConfig{Tenant: nhi.ID{1}, Config: file}
	}}).Servers()[0]
	const server = "servers: [{name: a, url: 'https://mcp.example'"
	for _, step := range [][2]string{
		{"servers: sk-secret", "configuration file is missing or invalid"},
		{server + ", key_file: sk-secret}]", `the key or program of server "a" is missing`},
		{server + "}]", doctor.NoTenant},
	} {
		if err := os.WriteFile(file, []byte(step[0]), 0o600); err != nil {
			t.Fatal(err)
		}
		upstreamHost{s}.loadMCP(s.api.mcp)
		status, err := (&clusterService{s: s}).Status(t.Context(), &cretov1.StatusRequest{})
		got := status.GetGateways()
		if err != nil || len(got) != 1 || !strings.Contains(got[0].GetError(), step[1]) || strings.Contains(got[0].GetError(), "sk-secret") {
			t.Errorf("%s: got %v and %v, want %q without the secret", step[0], got, err, step[1])
		}
	}
}
