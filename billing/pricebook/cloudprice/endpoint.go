// Package cloudprice finds the entry of a price book for a model on Bedrock, Vertex AI, the Gemini
// Developer API or Azure. It refuses a model rather than use the price of another cloud or location.
package cloudprice

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"
)

// The platforms.
const (
	Bedrock = "bedrock"
	Vertex  = "vertex"
	Gemini  = "gemini"
	Azure   = "azure"
)

// Azure's deployment types. Global is also the region of a call that can run anywhere.
const (
	Global   = "global"
	DataZone = "data_zone"
	Regional = "regional"
)

// euAndEFTA is Azure's EU data zone and OpenAI's Europe, which include Norway and Switzerland.
const euAndEFTA = "eu+efta"

var dataZones = []string{"us", "eu", "apac", "us-gov"}

// An Endpoint is where calls are sent. Without a platform, names and the region are used as given.
type Endpoint struct {
	Platform, Provider, Region string
	DeploymentType             string // Azure only; empty means Global
}

// Check checks the deployment type against the platform and the region.
func (e Endpoint) Check() error {
	switch {
	case e.Platform != Azure && e.DeploymentType != "":
		return errors.New("deployment_type needs platform: azure")
	case e.Platform != Azure:
		return nil
	case e.DeploymentType == "" && e.Region != "" && e.Region != Global:
		return errors.New("region on platform azure needs deployment_type (global, data_zone or regional), which decides the price and where calls run")
	case !slices.Contains([]string{"", Global, DataZone, Regional}, e.DeploymentType):
		return fmt.Errorf("deployment_type %q is not global, data_zone or regional", e.DeploymentType)
	case e.DeploymentType == DataZone && !slices.Contains(dataZones, e.Region):
		return fmt.Errorf("deployment_type data_zone needs the zone as region: %s", strings.Join(dataZones, ", "))
	case e.DeploymentType == Regional && (e.Region == "" || e.Region == Global || slices.Contains(dataZones, e.Region)):
		return errors.New("deployment_type regional needs region, an Azure region such as swedencentral")
	}
	return nil
}

// Scope returns the smallest area that a call is certain to run in: the endpoint's region, a
// geography such as "eu", two areas as in "eu+eu-west-2", or Global. If upstream is not empty, it is
// sent in place of model.
func (e Endpoint) Scope(model, upstream string) string {
	switch {
	case e.Platform == Bedrock:
		return bedrockScope(e.Region, model, upstream)
	case e.Platform == Gemini, e.Platform == Azure && cmp.Or(e.DeploymentType, Global) == Global:
		return Global
	case e.DeploymentType == DataZone && e.Region == "eu":
		return euAndEFTA
	}
	return e.Region
}

// LimitNames returns the names under which a model's token limits can be listed, best first.
func (e Endpoint) LimitNames(model, upstream string) []string {
	names := []string{model}
	for _, name := range []string{upstream, model} {
		switch id := parseBedrockID(name); {
		case name == "":
		case e.Platform == Bedrock && id.base != "":
			names = append(names, e.Region+"/"+id.name, id.name, id.base)
		case e.Platform == Vertex, e.Platform == Gemini:
			names = append(names, strings.TrimPrefix(name, "models/"))
		}
	}
	if e.Platform == Azure { // upstream is a deployment's name, which says nothing about the model
		names = append(names, e.Region+"/"+model, Global+"/"+model)
	}
	return names
}
