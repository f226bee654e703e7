package inference

import (
	"net/http"
	"slices"
	"strconv"
	"time"

	"github.com/creto-systems/creto/internal/inference/wire"
)

// serveModels lists the models, or describes one if name is not empty.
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
	if name == "" {
		wire.WriteModels(x.w, x.api.Anthropic(), routes.models(b))
		return nil
	}
	// A book can price names that it does not list, such as dated versions.
	for _, api := range servedAPIs {
		if slices.ContainsFunc(b.servers(routes.members(api, name, false)), func(m member) bool { return b.prices(m.target) }) {
			wire.WriteModel(x.w, x.api.Anthropic(), name)
			return nil
		}
	}
	return &failure{Error: modelNotFound("No deployment serves model %.128q, or it has no price. See /v1/models.", name)}
}

func modelNotFound(format, name string) *wire.Error {
	e := permanent(http.StatusNotFound, "model_not_found", format, name)
	e.Param = "model"
	return e
}
