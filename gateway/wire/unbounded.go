package wire

import (
	"slices"
	"strings"
)

// An estimate says how to estimate the cost of something that has no bound.
type estimate uint8

const (
	asUnknown       estimate = iota + 1 // assume that it costs only its bytes
	asSearch                            // a web search tool
	asSearchOptions                     // Chat's web search, which has no limit
	asToolSearch                        // a search for deferred tools
	asCompaction                        // the model can run twice
)

// restricted lists, by API family, the unbounded names that reach data with the gateway's cloud
// identity, or choose another model or project.
var restricted = map[API][]string{
	Converse: {"s3Location", "projectIdentifier"},
	GenerateContent: {
		"fileData", "cachedContent", "outputConfig", "tools.fileSearch", "tools.retrieval",
		"generationConfig.routingConfig", "generationConfig.modelConfig",
	},
}

// Restricted returns the entries of Bounds.Unbounded that only Limits.AllowFields can admit.
// Reserving more money does not make them safe.
func (r *Request) Restricted(unbounded []string) (names []string) {
	for _, name := range unbounded {
		if slices.Contains(restricted[r.API.Family()], name) {
			names = append(names, name)
		}
	}
	return names
}

// addUnbounded records a field or type without a bound. The name appears in errors and logs, so
// it is kept only if it looks like an identifier.
func (p *parser) addUnbounded(prefix, name string) {
	if !isWord(name) {
		name = "(unnamed)"
	}
	switch name = prefix + name; {
	case slices.Contains(p.unbounded, name):
	case len(p.unbounded) < maxUnbounded:
		p.unbounded = append(p.unbounded, name)
	case p.err == nil:
		p.err = invalid("", "the request has more than %d unknown fields and types", maxUnbounded)
	}
}

// addEstimable records a field or type without a bound whose cost can be estimated.
func (p *parser) addEstimable(prefix, name string, how estimate) {
	if p.addUnbounded(prefix, name); isWord(name) && p.err == nil {
		if p.estimable == nil {
			p.estimable = map[string]estimate{}
		}
		p.estimable[prefix+name] = how
	}
}

// addUnknown records a field or type that has no rule. A deployment can forward it, unless it is
// known to raise the cost.
func (p *parser) addUnknown(prefix, name string, unlisted bool) {
	if unlisted && !raisesCost[prefix+strings.ToLower(unversioned(name))] {
		p.addEstimable(prefix, name, asUnknown)
	} else {
		p.addUnbounded(prefix, name)
	}
}

// sortUnbounded divides what has no bound into what the limits allow, estimate or leave unbounded.
// It returns how many times the model can run, apart from searches.
func (r *Request) sortUnbounded(b *Bounds, l Limits) (passes uint64) {
	passes = 1
	for _, name := range r.unbounded {
		switch how := r.estimable[name]; {
		case slices.Contains(l.AllowFields, name):
			continue
		case how == asUnknown && l.ForwardUnknown:
			b.Unknown = append(b.Unknown, name)
		case how == asCompaction && l.ForwardUnknown:
			passes = 2
		case how == asToolSearch && l.HostedSearch:
			b.ToolSearches = assumedToolSearches
		case (how == asSearch || how == asSearchOptions) && l.SearchTokens > 0 && r.webSearches(how, l) <= maxSearches:
			b.Searches, b.SearchContext, b.SearchTool = r.webSearches(how, l), r.searchContext, r.searchTool
		default:
			b.Unbounded = append(b.Unbounded, name)
			continue
		}
		b.Estimated = append(b.Estimated, name)
	}
	return passes
}
