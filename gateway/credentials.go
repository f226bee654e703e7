package gateway

import (
	"cmp"
	"context"
	"net/http"
	"net/url"
	"slices"

	"github.com/creto-systems/creto/gateway/cloudauth"
	"github.com/creto-systems/creto/gateway/wire"
)

// newSource returns the source of a complete deployment's credentials. It fetches nothing.
func (d *DeploymentConfig) newSource() cloudauth.Source {
	var host string
	if u, err := url.Parse(d.URL); err == nil {
		host = u.Hostname()
	}
	switch d.Credentials {
	case cloudauth.AWS:
		c := d.AWS
		c.Region = cmp.Or(c.Region, d.Region)
		return cloudauth.NewAWS(c)
	case cloudauth.Google:
		return cloudauth.NewGoogle(d.Google)
	case cloudauth.Azure:
		return cloudauth.NewAzure(d.Azure, host)
	}
	return cloudauth.KeySource(d.Key)
}

// credential returns a deployment's credential, or the error for the caller.
func (g *Gateway) credential(ctx context.Context, d *deployment) (cloudauth.Credential, *wire.Error) {
	c, err := d.source.Get(ctx)
	if err == nil {
		return c, nil
	}
	cloud, ok := d.source.(*cloudauth.Refresher)
	if !ok {
		g.log.Error("cannot use a deployment", "deployment", d.Name, "err", err)
		return nil, temporary(http.StatusServiceUnavailable, "no_deployment", "The gateway cannot read the provider key of deployment %q.", d.Name)
	}
	cloud.Log(g.log, d.Name)
	return nil, temporary(http.StatusServiceUnavailable, "no_credentials",
		"The gateway has no credentials for deployment %q: %s. The gateway's log has the details.", d.Name, cloudauth.Cause(err))
}

// credentialHealth is the state of all deployments' keys and cloud credentials.
type credentialHealth struct {
	refused int      // deployments whose provider refuses the key or the account
	failing int      // deployments whose last attempt to get credentials failed
	causes  []string // of those failures
	none    bool     // no deployment can be used
}

// checkCloudCredentials starts the refreshes that are due, and records the results of earlier ones.
func (g *Gateway) checkCloudCredentials(ctx context.Context) {
	all, unusable := g.router.Load().all, 0
	var h credentialHealth
	for _, d := range all {
		if f := d.currentFault(); f != nil && f.lasting {
			h.refused++
		}
		cloud, ok := d.source.(*cloudauth.Refresher)
		if !ok {
			continue
		}
		cloud.Log(g.log, d.Name)
		if usable, err := cloud.Status(); err != nil {
			h.failing, h.causes = h.failing+1, append(h.causes, cloudauth.Cause(err))
			if !usable {
				unusable++
			}
		}
		cloud.Refresh(ctx)
	}
	slices.Sort(h.causes)
	h.causes, h.none = slices.Compact(h.causes), unusable > 0 && unusable == len(all)
	g.health.credentials.Store(&h)
}

// release closes the deployment's idle connections and stops a running refresh of its credentials.
func (d *deployment) release() {
	d.transport.CloseIdleConnections()
	d.guardrail.CloseIdleConnections()
	if cloud, ok := d.source.(*cloudauth.Refresher); ok {
		cloud.Stop()
	}
}
