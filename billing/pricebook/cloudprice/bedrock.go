package cloudprice

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/creto-systems/creto/internal/lazy/regexp"
)

var (
	arnPattern = regexp.MustCompile(`^arn:aws[a-z-]*:bedrock:([a-z0-9-]*):\d*:([a-z-]+)/(.+)$`)
	// idPattern matches [PROFILE.]VENDOR.MODEL. It does not list the profiles, so that a new
	// geography is not taken for the endpoint's region.
	idPattern = regexp.MustCompile(`^(?:([a-z]+(?:-[a-z]+)*)\.)?([a-z][a-z0-9]*\.[a-z][^/]*)$`)

	// capacityTypes are the ARN resource types of models that an account runs in one region.
	capacityTypes = []string{"provisioned-model", "custom-model", "custom-model-deployment", "imported-model"}
	// baseRegions are the regions whose price LiteLLM lists under a foundation model's plain ID.
	baseRegions = []string{"us-east-1", "us-east-2", "us-west-2"}

	// geographies matches the regions inside each profile's geography. Others can call some
	// profiles too: London and Zurich eu, Canada us, and New Zealand au.
	geographies = map[string]regexp.Regexp{
		"us":     regexp.MustCompile(`^us-(east|west)-`),
		"us-gov": regexp.MustCompile(`^us-gov-`),
		"ca":     regexp.MustCompile(`^ca-`),
		"eu":     regexp.MustCompile(`^eu-(central-1|north-1|south-[12]|west-[13])$`),
		"apac":   regexp.MustCompile(`^ap-`),
		"au":     regexp.MustCompile(`^ap-southeast-[24]$`),
		"jp":     regexp.MustCompile(`^ap-northeast-[13]$`),
		"in":     regexp.MustCompile(`^ap-south-[12]$`),
	}
)

// A bedrockID is a parsed modelId. Its base is empty if it does not say which model it runs.
type bedrockID struct {
	name          string // without the ARN's prefix
	profile, base string // of "eu.amazon.nova-pro-v1:0": "eu" and the rest
	arn           bool
	region        string // of the ARN
	capacity      bool   // see capacityTypes
}

func parseBedrockID(text string) bedrockID {
	id := bedrockID{name: text}
	if m := arnPattern.FindStringSubmatch(text); m != nil {
		id.arn, id.region, id.capacity = true, m[1], slices.Contains(capacityTypes, m[2])
		if m[2] != "foundation-model" && m[2] != "inference-profile" {
			return id
		}
		id.name = m[3]
	}
	if m := idPattern.FindStringSubmatch(id.name); m != nil {
		id.profile, id.base = m[1], m[2]
	}
	return id
}

func bedrockScope(region, model, upstream string) string {
	id := parseBedrockID(cmp.Or(upstream, model))
	if id.arn {
		region = cmp.Or(id.region, Global)
	}
	if id.capacity {
		return region
	}
	if id.base == "" { // an application profile routes like the model or profile that it copies
		id = parseBedrockID(model)
	}
	if id.base == "" {
		return Global
	}
	switch {
	case id.profile == "":
		return region
	case id.profile == Global || region == Global:
		return Global
	case InGeography(region, id.profile):
		return id.profile
	}
	return id.profile + "+" + region // a profile can also run in the region that calls it
}

// InGeography reports whether an AWS region is in the geography of an inference profile.
func InGeography(region, profile string) bool {
	regions := geographies[profile]
	return regions != nil && regions.MatchString(region)
}

// Profile returns the prefix of an inference profile's ID or ARN, such as "eu", or "" for any other name.
func Profile(model string) string { return parseBedrockID(model).profile }

func (x *Index) resolveBedrock(e Endpoint, model, upstream string) (Entry, error) {
	sent, id := parseBedrockID(cmp.Or(upstream, model)), parseBedrockID(model)
	if sent.arn && sent.region != e.Region {
		return Entry{}, &Error{Cause: fmt.Sprintf("the ARN is not in the deployment's region, %s", e.Region)}
	}
	asNamed := Entry{Provider: e.Provider, Model: model}
	switch {
	case id.base == "" && x.hasOwn(e, model), sent.capacity && upstream != "":
		return asNamed, nil
	case sent.base != "" && (id.base != "" || x.knows(e) || x.Lists(Entry{Provider: e.Provider, Model: sent.name})):
		id = sent // Bedrock charges for the ID that it receives
	case id.base == "" && id.arn:
		return Entry{}, &Error{Cause: "the ARN does not name a model. Add a deployment with the ARN as upstream_model, and the ID of its model or inference profile as model"}
	case id.base == "":
		return x.ownEntry(e, model)
	}
	if entry, ok := x.located(e, e.Region, id.name); ok {
		return entry, nil
	}
	entry := Entry{Provider: e.Provider, Model: id.name}
	if x.charged(entry) || !x.Lists(entry) {
		return entry, nil
	}
	separate := strings.HasPrefix(e.Region, "cn-") || strings.HasPrefix(e.Region, "us-gov-") && id.profile != "us-gov"
	if separate && x.knows(e) || x.anyCostsMore(entry, x.bedrockPeers(e, id)) {
		return Entry{}, &Error{
			Cause:   "its price depends on the region and inference profile, and the book has none for this ID in " + e.Region,
			Missing: x.prefix(e) + "/" + e.Region + "/" + id.name, Listed: id.name,
		}
	}
	return entry, nil
}

// bedrockPeers returns the names that show, if they cost more, that an ID's general price does not
// hold in the endpoint's region.
func (x *Index) bedrockPeers(e Endpoint, id bedrockID) []string {
	switch {
	case id.profile == Global:
		return nil
	case id.profile != "": // a geographic profile costs what the model costs in the calling region
		return []string{x.prefix(e) + "/" + e.Region + "/" + id.base}
	case slices.Contains(baseRegions, e.Region):
		return []string{"us." + id.base} // the plain ID of newer models has the global profile's price
	}
	return slices.DeleteFunc(slices.Clone(x.variants[id.base]), func(name string) bool { return strings.Contains(name, "us-gov") })
}

// BedrockIDs returns the IDs in the book that use the same inference profile as id, or none if it
// uses none.
func (x *Index) BedrockIDs(id string) []string {
	profile := parseBedrockID(id).profile
	var ids []string
	for base, names := range x.variants {
		name := strings.TrimPrefix(profile+"."+base, ".")
		if slices.Contains(names, name) {
			ids = append(ids, name)
		}
	}
	slices.Sort(ids)
	return ids
}
