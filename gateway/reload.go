package gateway

import (
	"context"
	"fmt"
	"reflect"
	"slices"
	"strings"

	"github.com/creto-systems/creto/internal/secretfile"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/registry"
	creto "github.com/creto-systems/creto/sdk/go"
)

// Reload applies the deployments, aliases and token of the configuration that load returns, and
// logs the result. After an error nothing has changed. Running calls keep their deployments. Calls
// of Reload must not overlap. needsRestart is true if another setting has changed too.
func (g *Gateway) Reload(ctx context.Context, load func() (*Config, error)) (needsRestart bool, err error) {
	c, err := load()
	if err == nil {
		err = g.apply(ctx, c)
	}
	defer g.telemetry.Reloaded(err == nil)
	if err != nil {
		g.log.Error("reload failed; keeping the previous configuration", "err", err)
		return false, err
	}
	g.log.Info("reloaded the configuration", "deployments", len(c.Deployments), "aliases", len(c.Aliases))
	names := needRestart(g.config, c)
	if len(names) > 0 {
		g.log.Warn("some changed settings need a restart", "settings", strings.Join(names, ","))
	}
	return len(names) > 0, nil
}

func (g *Gateway) apply(ctx context.Context, c *Config) error {
	if err := c.complete(); err != nil {
		return err
	}
	routes, err := newRouter(c)
	if err != nil {
		return err
	}
	token, err := c.token()
	if err != nil {
		return err
	}
	if *token != *g.token.Load() {
		if err := g.checkNewToken(ctx, token); err != nil {
			return fmt.Errorf("%s: %w", c.Cluster.TokenFile, err)
		}
		g.token.Store(token)
	}
	if err := g.providers.record(ctx, c); err != nil {
		return err
	}
	old := g.router.Load()
	routes.keepUnchanged(old)
	g.router.Store(routes)
	for _, d := range old.all {
		if !slices.Contains(routes.all, d) {
			d.transport.CloseIdleConnections()
			d.guardrail.CloseIdleConnections()
		}
	}
	g.warnUnpriced()
	return nil
}

// keepUnchanged takes over the deployments of old that have the same settings, with their circuit
// breakers, connections and cloud credentials.
func (r *router) keepUnchanged(old *router) {
	kept := map[*deployment]*deployment{}
	for i, d := range r.all {
		for _, before := range old.all {
			if before.Name == d.Name && reflect.DeepEqual(before.DeploymentConfig, d.DeploymentConfig) {
				r.all[i] = before
			}
		}
		kept[d] = r.all[i]
	}
	replace := func(members []member) {
		for i := range members {
			members[i].deployment = kept[members[i].deployment]
		}
	}
	replace(r.passthrough)
	for _, members := range r.named {
		replace(members)
	}
	for _, members := range r.upstream {
		replace(members)
	}
}

// needRestart names the settings that differ and that a reload does not apply.
func needRestart(running, next *Config) []string {
	reloaded := []string{"deployments", "aliases", "cluster.token_file", "defaults", "early_keep_alives"}
	return slices.DeleteFunc(differences("", reflect.ValueOf(*running), reflect.ValueOf(*next)), func(name string) bool {
		return slices.Contains(reloaded, name)
	})
}

func differences(prefix string, a, b reflect.Value) (names []string) {
	for i := range a.NumField() {
		name, _, _ := strings.Cut(a.Type().Field(i).Tag.Get("yaml"), ",")
		switch x, y := a.Field(i), b.Field(i); {
		case name == "" || name == "-":
		case x.Kind() == reflect.Struct:
			names = append(names, differences(prefix+name+".", x, y)...)
		case !reflect.DeepEqual(x.Interface(), y.Interface()):
			names = append(names, prefix+name)
		}
	}
	return names
}

// gatewayToken authenticates the gateway to the cluster.
type gatewayToken struct {
	text   string
	tenant nhi.ID
	id     nhi.Digest
}

// token reads the gateway's token. In a node, the result names only the tenant.
func (c *Config) token() (*gatewayToken, error) {
	if c.Node != nil {
		return &gatewayToken{tenant: c.Node.Tenant}, nil
	}
	return readToken(c.Cluster.TokenFile)
}

func readToken(path string) (*gatewayToken, error) {
	text, err := secretfile.Read(path, secretfile.Options{Limit: 4 << 10})
	if err != nil {
		return nil, fmt.Errorf("read cluster.token_file: %w", err)
	}
	t := &gatewayToken{text: text}
	var ok bool
	if t.tenant, t.id, ok = registry.ParseToken(t.text); !ok {
		return nil, fmt.Errorf("%s does not contain a gateway token; create one with `creto inference register`", path)
	}
	return t, nil
}

// checkNewToken tries a token on its own connection, so that a bad one fails no call.
func (g *Gateway) checkNewToken(ctx context.Context, t *gatewayToken) error {
	if t.tenant != g.tenant {
		return fmt.Errorf("the token is for tenant %s, but the gateway serves %s", t.tenant, g.tenant)
	}
	ctx, cancel := context.WithTimeout(ctx, healthPatience)
	defer cancel()
	client, err := g.config.Cluster.dial(ctx, func() string { return t.text })
	if err != nil {
		return err
	}
	defer client.Close()
	return retry(ctx, func() error {
		r, err := lookUpOwnToken(ctx, client, t)
		if creto.Unavailable(err) {
			return fmt.Errorf("check the new token: %w", err)
		}
		if err != nil || string(r.GetToken().GetAgent()) != string(g.id[:]) {
			return fmt.Errorf("the cluster does not accept the token for gateway %s; renew it with `creto inference register`", g.id)
		}
		return nil
	})
}
