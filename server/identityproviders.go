package server

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"time"

	"github.com/creto-systems/creto/access/openid"
	"github.com/creto-systems/creto/console"
	"github.com/creto-systems/creto/internal/ctxtime"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/ops/doctor"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	"github.com/creto-systems/creto/server/datadir"
)

// providerInterval is the longest time between two checks of an identity provider.
const providerInterval = 15 * time.Second

// identityProviders are the tenants' OpenID Connect providers.
type identityProviders map[nhi.ID]*openid.Provider

func newIdentityProviders(cfg *datadir.Config, consoleOrigin string) identityProviders {
	providers := make(identityProviders)
	for _, c := range cfg.Console.OIDC {
		p := openid.Config{
			Issuer: c.Issuer, ClientID: c.ClientID, RedirectURI: console.RedirectURI(consoleOrigin, c.Tenant),
			GroupsClaim: c.GroupsClaim, Scopes: c.Scopes, OutageGrace: c.OutageGrace,
		}
		if c.SCIMTokenFile != "" { // a first sign-in is matched by its preferred_username
			p.Scopes = append(slices.Clone(p.Scopes), "profile")
		}
		if c.ClientSecretFile != "" {
			p.ClientSecret = func() (string, error) {
				words, err := datadir.ReadWords(cfg.Path(c.ClientSecretFile))
				if err != nil {
					return "", err
				}
				return words[0], nil
			}
		}
		providers[c.Tenant] = openid.New(p)
	}
	return providers
}

// watch checks the providers until ctx ends. alertsAfter is the setting, which can be 0.
// Clients refresh at any node, so the nodes also tell each other of their last grants.
func (all identityProviders) watch(ctx context.Context, alertsAfter time.Duration, survey func(context.Context) []doctor.Node) error {
	interval := min(providerInterval, max(time.Second, cmp.Or(alertsAfter, time.Minute)/4))
	var wg sync.WaitGroup
	for _, p := range all {
		wg.Go(func() { _ = p.Watch(ctx, interval) }) // it fails only when ctx ends
	}
	for len(all) > 0 && ctxtime.Sleep(ctx, interval) == nil {
		for _, n := range survey(ctx) {
			all.learnGrants(n.Status.GetIdentityProviders())
		}
	}
	wg.Wait()
	return nil
}

func (all identityProviders) learnGrants(list []*cretov1.IdentityProviderStatus) {
	for _, st := range list {
		for _, p := range all {
			if p.Issuer == st.GetIssuer() && st.GetGrantNs() != 0 {
				p.LearnGrant(openid.Grant{At: time.Unix(0, st.GetGrantNs()), Failure: st.GetGrantError()})
			}
		}
	}
}

func (all identityProviders) status() (list []*cretov1.IdentityProviderStatus) {
	for _, p := range all {
		if h, known := p.Health(); known {
			st := &cretov1.IdentityProviderStatus{
				Issuer: p.Issuer, ClientRejected: h.ClientRejected, OutageGraceNs: int64(p.OutageGrace),
				GrantNs: nanosOrZero(h.LastGrant.At), GrantError: h.LastGrant.Failure, RefusedPeople: uint32(h.Refused),
			}
			if h.Err != nil {
				st.Error = validText(h.Err)
			}
			list = append(list, st)
		}
	}
	slices.SortFunc(list, func(a, b *cretov1.IdentityProviderStatus) int { return cmp.Compare(a.GetIssuer(), b.GetIssuer()) })
	return list
}
