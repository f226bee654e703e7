package wire

import (
	"crypto/sha256"
	"fmt"
	"slices"
)

// chargedTools are the tools whose fees are not in the usage and have no meter.
var chargedTools = table(map[bool]string{true: `tools.enterpriseWebSearch tools.exaAiSearch tools.googleMaps
	tools.parallelAiSearch tools.retrieval`})

// queryLists maps the type of a toolCall part to the grounding list that can repeat its queries.
var queryLists = map[string]string{"GOOGLE_SEARCH_WEB": "webSearchQueries", "GOOGLE_SEARCH_IMAGE": "imageSearchQueries"}

// serverToolCall reads a toolCall part, which can be the only sign of a search.
func (o *observer) serverToolCall(call value, candidate uint64) {
	o.report.toolCall = true
	o.checkChargedTools()
	list := queryLists[call.get("toolType").text()]
	if list == "" {
		o.report.otherTool = true
		return
	}
	for query := range call.get("args").get("queries").elements() {
		o.addQuery(query, list, candidate)
	}
}

// grounding records a candidate's searches.
func (o *observer) grounding(v value, candidate uint64) {
	if v.empty() {
		return
	}
	o.checkChargedTools()
	for chunk := range v.get("groundingChunks").elements() {
		o.report.otherTool = o.report.otherTool || !chunk.get("retrievedContext").null() || !chunk.get("maps").null()
	}
	earlier := o.request.earlierQueries()
	for _, list := range []string{"webSearchQueries", "imageSearchQueries"} {
		for query := range v.get(list).elements() {
			if !earlier[query.text()] {
				o.addQuery(query, list, candidate)
			}
		}
	}
}

// earlierQueries returns the searches that earlier turns were charged for. Google lists one again in
// the answer that uses it. A caller cannot hide a new search this way, because that has its own part.
func (r *Request) earlierQueries() map[string]bool {
	if r.root.protoField("toolConfig").protoField("includeServerSideToolInvocations").kind() != 't' {
		return nil
	}
	queries := map[string]bool{}
	for _, call := range geminiParts(r.items, "toolCall") {
		for query := range call.get("args").get("queries").elements() {
			queries[query.text()] = true
		}
	}
	return queries
}

// addQuery counts a search once, although several chunks and parts can list it.
func (o *observer) addQuery(query value, list string, candidate uint64) {
	switch key := fmt.Sprintf(`"%d %s %x"`, candidate, list, sha256.Sum256(query)); {
	case query.empty() || slices.Contains(o.searches, key):
	case len(o.searches) == maxSearches:
		o.problem = problemInconsistent
	default:
		o.searches = append(o.searches, key)
	}
}

func (o *observer) checkChargedTools() {
	if slices.ContainsFunc(o.request.unbounded, func(name string) bool { return chargedTools[name] }) {
		o.problem = problemUnmetered
	}
}
