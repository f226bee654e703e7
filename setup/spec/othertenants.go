package spec

import (
	"context"
	"errors"
	"fmt"
	"net/url"
	"slices"

	"github.com/creto-systems/creto/server/datadir"
)

func otherTenantKey(i int) string { return fmt.Sprintf("other_tenants[%d]", i) }

// validateOtherTenants checks the identity providers of the tenants that setup does not manage, and
// gives them the default scopes.
func (f *File) validateOtherTenants() error {
	errs := []error{f.Require(f.SignIn != nil || len(f.OtherTenants) == 0, "other_tenants",
		"add sign_in too; without it, this file's people would be sent to another tenant's provider")}
	for i := range f.OtherTenants {
		other, key := &f.OtherTenants[i], otherTenantKey(i)
		first := slices.IndexFunc(f.OtherTenants, func(c datadir.OIDCConfig) bool { return c.Tenant == other.Tenant })
		u, err := url.Parse(other.Issuer)
		errs = append(errs,
			f.Require(!other.Tenant.IsZero(), key+".tenant", "write the ID that `creto tenant create` printed"),
			f.Require(other.Tenant.IsZero() || first == i, key+".tenant", "list each tenant once"),
			f.Require(err == nil && u.Host != "", key+".issuer", issuerAdvice),
			f.Require(other.ClientID != "", key+".client_id", clientIDAdvice))
		if other.Scopes == nil {
			other.Scopes = defaultScopes()
		}
	}
	return errors.Join(errs...)
}

// checkOtherTenants only adds notes. Other people run those providers, and their mistakes must not
// delay a change such as the removal of an admin.
func (p *preflight) checkOtherTenants(ctx context.Context) {
	others := &preflight{File: p.File, laterRun: p.laterRun}
	for i, settings := range p.OtherTenants {
		others.checkSignIn(ctx, otherTenantKey(i), otherTenantKey(i), settings)
	}
	p.notes = append(p.notes, others.notes...)
	for _, problem := range others.problems {
		p.notes = append(p.notes, problem.Error())
	}
}
