// Command generator writes the fixtures of a release. ../../make.sh compiles it with the code of that
// release, so it need not compile with the current code.
//
// Usage: CRETO_BIN=FILE generator RELEASE PREVIOUS_DIR OUT [FIXTURE...]
package main

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"

	"github.com/creto-systems/creto/server"
	"github.com/creto-systems/creto/server/datadir"
	"github.com/creto-systems/creto/test/compat/internal/mock"
	"github.com/creto-systems/creto/test/compat/internal/sso"
)

func main() {
	ctx := context.Background()
	if os.Args[1] == serveCommand {
		serveUntilKilled(ctx, os.Args[2], os.Args[3])
	}
	release, previous, out, names := os.Args[1], os.Args[2], os.Args[3], os.Args[4:]
	if len(names) == 0 {
		names = []string{".", "setup", "invoices", "unfinalized", "keys"}
	}
	for _, name := range names {
		m := &maker{
			ctx: ctx, out: filepath.Join(out, name), work: must(os.MkdirTemp("", "creto-fixture-")),
			bin: os.Getenv("CRETO_BIN"), random: rand.NewChaCha8([32]byte{8}),
		}
		m.about.Release = filepath.Join(release, name)
		m.about.Vars = make(map[string]string)
		check(os.MkdirAll(m.out, 0o755))
		map[string]func(){
			".":           m.makeDevCluster,
			"setup":       m.makeSetupCluster,
			"invoices":    m.makeInvoices,
			"unfinalized": func() { m.makeUnfinalized(previous) },
			"keys":        m.makeKeys,
		}[name]()
		check(os.RemoveAll(m.work))
	}
}

// makeDevCluster writes a development cluster with the work of levels 1 to 5.
func (m *maker) makeDevCluster() {
	mocks := must(mock.Start(m.ctx))
	defer mocks.Close()

	dir := filepath.Join(m.work, "cluster")
	d := must(startInThePast(m.ctx, dir))
	check(d.Close()) // the settings need the tenant's ID
	m.dev = d

	const config = "node1/" + datadir.ConfigFile
	original, cfg := m.read(config), must(datadir.LoadConfig(m.path(config)))
	cfg.Console, cfg.Stripe = sso.Console(d.Tenant), m.startStripe()
	m.save("scim.token", strings.Repeat("scim", 8))
	cfg.Console.OIDC[0].SCIMTokenFile = m.path("scim.token")
	m.save("mcp.yaml", fmt.Sprintf("servers: [{name: wiki, url: %q, auth: oauth}]\n", mock.MCPURL))
	cfg.Listen.API = "127.0.0.1:0"
	cfg.MCP = datadir.MCPConfig{Tenant: d.Tenant, Config: m.path("mcp.yaml")}
	m.save(config, string(must(cfg.YAML())))
	m.dev = must(server.StartDev(m.ctx, server.DevConfig{Dir: dir, Nodes: 1, Clock: d.Clock}))
	m.fillLevel5(mocks)
	check(errors.Join(m.close(), m.dev.Close()))
	m.save(config, string(original)) // tests configure their own mocks
	m.finish(dir, m.path("node1"), d.Clock.Now())
}
