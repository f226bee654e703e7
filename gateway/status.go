package gateway

import (
	"fmt"
	"slices"
	"strings"

	"github.com/creto-systems/creto/billing/pricebook/models"
	"github.com/creto-systems/creto/gateway/cloudauth"
)

// Status describes the deployments, from what this replica's calls have shown. It calls no provider.
func (g *Gateway) Status() *models.Status {
	routes, b := g.router.Load(), g.books.current.Load()
	s := &models.Status{Book: b.ID, NoProvider: g.config.NoProvider, Served: func() []string { return routes.models(b) }}
	if why := g.health.cause(); why != nil {
		s.Problem = why.text
	}
	for _, d := range routes.all {
		if d.Model != "" {
			s.Named = append(s.Named, d.Model)
		}
	}
	s.Deployments = func(model string) (list []models.Deployment) {
		for _, api := range servedAPIs {
			for _, m := range b.servers(routes.members(api, model, false)) {
				entry, err := b.entry(m.target)
				if m.Model == "" && !b.prices(m.target) || slices.ContainsFunc(list, func(d models.Deployment) bool { return d.Name == m.Name }) {
					continue
				}
				if err != nil {
					entry.Provider, entry.Model = m.Provider, m.model
				}
				d := models.Deployment{Name: m.Name, Host: m.base.Host, Provider: entry.Provider, Model: entry.Model, Revision: m.revision}
				d.Health, d.Failing = m.describeHealth()
				list = append(list, d)
			}
		}
		slices.SortFunc(list, func(a, b models.Deployment) int { return strings.Compare(a.Name, b.Name) })
		return list
	}
	return s
}

func (d *deployment) describeHealth() (text string, failing bool) {
	if cloud, ok := d.source.(*cloudauth.Refresher); ok {
		if _, err := cloud.Status(); err != nil {
			return "cannot get credentials", true
		}
	} else if _, err := d.Key(); err != nil {
		return "cannot read its key", true
	}
	switch n := d.failures.Load(); {
	case n == 1:
		return "last call failed", true
	case n > 1:
		return fmt.Sprintf("last %d calls failed", n), true
	case !d.answered.Load():
		return "no calls yet", false
	}
	return "healthy", false
}
