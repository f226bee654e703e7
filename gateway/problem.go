package gateway

import (
	"errors"
	"fmt"

	"github.com/creto-systems/creto/gateway/cloudauth"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// deploymentError is the reason why a deployment cannot be used.
type deploymentError struct {
	name string
	err  error
}

func (e deploymentError) Error() string { return fmt.Sprintf("deployment %q: %v", e.name, e.err) }
func (e deploymentError) Unwrap() error { return e.err }

// NoPriceBook begins the problem of a gateway whose prices nobody has approved yet.
const NoPriceBook = "no price book with the ID"

// StartProblem describes an error of [Start] for a node's status. unregistered is true if the
// gateway's files are in order, but the ledger does not know its tenant or identity.
func StartProblem(err error) (cause string, unregistered bool) {
	// The error names the key's file, where somebody may have pasted the key itself.
	if d, ok := errors.AsType[deploymentError](err); ok {
		return keyProblem(d.name), false
	}
	return err.Error(), errors.Is(err, errNoIdentity)
}

func keyProblem(deployment string) string {
	return fmt.Sprintf("the provider or guardrail key of deployment %q is missing or invalid", deployment)
}

// Problem returns why the gateway cannot serve calls, or "". A provider's outage does not count.
func (g *Gateway) Problem() string {
	for _, d := range g.router.Load().all {
		if _, err := d.Key(); err != nil {
			return keyProblem(d.Name)
		}
	}
	if why := g.health.unready(); why != nil {
		return why.text
	}
	return ""
}

// AddStatus adds to a node's status what makes calls fail although the gateway works.
func (g *Gateway) AddStatus(st *cretov1.GatewayStatus) {
	if why := g.health.cluster.Load(); why != nil {
		st.ClusterError = why.text
	}
	st.Unresolved = g.health.unresolved.Load()
	st.FailingDeployments = map[string]string{}
	for _, d := range g.router.Load().all {
		if f := d.currentFault(); f != nil {
			st.FailingDeployments[d.Name] = f.cause
		}
		for model := range d.disabled.Range {
			st.FailingDeployments[d.Name] = fmt.Sprintf("it is disabled for model %q because a call exceeded its reservation; correct its limits, or raise its `revision`", model)
		}
		if cloud, ok := d.source.(*cloudauth.Refresher); ok {
			if _, err := cloud.Status(); err != nil {
				st.FailingDeployments[d.Name] = "the gateway cannot get its credentials"
			}
		}
	}
}
