package gateway

import (
	"strings"

	"github.com/creto-systems/creto/access/upstream"
)

// Describe returns the ledger's entry for a deployment that is complete. A node serves the deployment
// only if the result equals that entry, so it must be the same in every release.
func (d *DeploymentConfig) Describe() upstream.Entry {
	var settings []string
	if d.Region != "" {
		settings = append(settings, "region "+d.Region)
	}
	if d.Project != "" {
		settings = append(settings, "project "+d.Project)
	}
	if d.Local {
		settings = append(settings, "local")
	}
	if d.Guardrail.HasService() { // it gets the prompts too
		settings = append(settings, "guardrail "+upstream.Address(d.Guardrail.URL))
	}
	return upstream.Entry{Type: upstream.Provider, Name: d.Name, Address: upstream.Address(d.URL), Settings: strings.Join(settings, ", ")}
}

// DescribeFile returns the entry of each deployment in a node's configuration file, in order.
func DescribeFile(path string) (entries []upstream.Entry, _ error) {
	c, err := LoadNodeConfig(path, Node{})
	if err != nil {
		return nil, err
	}
	for i := range c.Deployments {
		entries = append(entries, c.Deployments[i].Describe())
	}
	return entries, nil
}
