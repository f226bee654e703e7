package gateway

import (
	"context"
	"maps"
	"net/http"
	"slices"
	"strconv"
	"time"

	"google.golang.org/grpc"

	"github.com/creto-systems/creto/gateway/claudemodel"
	"github.com/creto-systems/creto/gateway/wire"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// serveModels lists the models that the caller's team may use, or describes one if name is not empty.
func (g *Gateway) serveModels(x *exchange, name string) *failure {
	c, e := g.authenticate(x.r, true)
	if e != nil {
		return &failure{Error: e}
	}
	x.markSupervision(c)
	if c.ownLogin.Load() {
		x.w.Header().Set(ownLoginHeader, "true")
	}
	x.w.Header().Set("Creto-Label-Repositories", strconv.FormatBool(g.config.LabelRepositories))
	_ = g.refreshBook(x.r.Context(), time.Now().Add(-time.Second)) // the cached book will do
	routes, b := g.router.Load(), g.books.current.Load()
	var targets map[string][]target
	if name == "" {
		targets = routes.pricedTargets(b)
	} else if targets = targetsOf(routes, b, name); len(targets) == 0 {
		return &failure{Error: modelNotFound("No deployment serves model %.128q, or it has no price. See /v1/models.", name)}
	}
	ctx, cancel := context.WithTimeout(x.r.Context(), g.config.Wait)
	defer cancel()
	allowed, err := allowedModels(ctx, g.client, &cretov1.GetTokenRequest{Tenant: g.tenant[:], Id: c.Token[:], Customer: c.customer}, b, targets)
	switch {
	case err != nil:
		return &failure{Error: g.unavailable(err)}
	case name == "":
		if defaults := claudemodel.Select(slices.Collect(maps.Keys(targets)), allowed); len(defaults) > 0 {
			x.w.Header().Set(claudemodel.Header, defaults.String())
		}
		wire.WriteModels(x.w, x.api.Anthropic(), allowed)
	case len(allowed) == 0:
		return &failure{Error: modelNotFound("Your team may not use model %.128q. See /v1/models.", name)}
	default:
		wire.WriteModel(x.w, x.api.Anthropic(), name)
	}
	return nil
}

// targetsOf is pricedTargets for one name. A book can price names that it does not list, such as dated
// versions.
func targetsOf(routes *router, b *book, name string) map[string][]target {
	targets := map[string][]target{}
	for _, api := range servedAPIs {
		for _, m := range b.servers(routes.members(api, name, false)) {
			if b.prices(m.target) {
				targets[name] = append(targets[name], m.target)
			}
		}
	}
	return targets
}

// allowedModels returns the sorted names with a target that the teams of the request's token allow. A
// node that does not know the question refuses none.
func allowedModels(ctx context.Context, conn grpc.ClientConnInterface, req *cretov1.GetTokenRequest, b *book, targets map[string][]target) ([]string, error) {
	byPolicyName := map[string][]string{}
	for name, list := range targets {
		for _, t := range list {
			entry, _ := b.entry(t) // it has a price
			byPolicyName[entry.Model] = append(byPolicyName[entry.Model], name)
		}
	}
	req.Models = slices.Collect(maps.Keys(byPolicyName))
	var r *cretov1.GetTokenResponse
	err := retry(ctx, func() (err error) {
		r, err = cretov1.NewInferenceServiceClient(conn).GetToken(ctx, req)
		return err
	})
	for _, model := range r.GetRefusedModels() {
		delete(byPolicyName, model)
	}
	names := slices.Concat(slices.Collect(maps.Values(byPolicyName))...)
	slices.Sort(names)
	return slices.Compact(names), err
}

func modelNotFound(format, name string) *wire.Error {
	e := permanent(http.StatusNotFound, "model_not_found", format, name)
	e.Param = "model"
	return e
}
