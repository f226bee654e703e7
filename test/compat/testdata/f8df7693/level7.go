// Command make writes the fixture of release f8df7693. ../../make.sh compiles it with the code of
// that release, and with the earlier generators. The first cluster repeats the work of level 5.
// services.go adds a second cluster with what levels 6 and 7 added.
package main

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"

	"github.com/creto-systems/creto/cmd/creto/node"
	"github.com/creto-systems/creto/cmd/creto/node/datadir"
	"github.com/creto-systems/creto/test/compat/internal/mock"
	"github.com/creto-systems/creto/test/compat/internal/sso"
)

func main() {
	ctx, out := context.Background(), os.Args[1]
	mocks := must(mock.Start(ctx))
	defer mocks.Close()

	dir := filepath.Join(out, "..", "cluster")
	d := must(startInThePast(ctx, dir))
	check(d.Close()) // the settings need the tenant's ID
	m := &maker{ctx: ctx, dev: d, out: out, bin: os.Getenv("CRETO_BIN"), random: rand.NewChaCha8([32]byte{7})}
	m.about.Release, m.about.Vars = "f8df7693", make(map[string]string)

	const config = "node1/" + datadir.ConfigFile
	original, cfg := m.read(config), must(datadir.LoadConfig(m.path(config)))
	cfg.Console, cfg.Stripe = sso.Console(d.Tenant), m.startStripe()
	m.save("scim.token", strings.Repeat("scim", 8))
	cfg.Console.OIDC[0].SCIMTokenFile = m.path("scim.token")
	m.save("mcp.yaml", fmt.Sprintf("servers: [{name: wiki, url: %q, auth: oauth}]\n", mock.MCPURL))
	cfg.Listen.API = "127.0.0.1:0"
	cfg.MCP = datadir.MCPConfig{Tenant: d.Tenant, Config: m.path("mcp.yaml")}
	m.save(config, string(must(cfg.YAML())))
	m.dev = must(node.StartDev(ctx, node.DevConfig{Dir: dir, Nodes: 1, Clock: d.Clock}))
	m.fillLevel5(mocks)
	check(errors.Join(m.close(), m.dev.Close()))
	m.save(config, string(original)) // tests configure their own mocks
	m.finish(dir, m.path("node1"), d.Clock.Now())

	makeServicesCluster(ctx, filepath.Join(out, "setup"))
}
