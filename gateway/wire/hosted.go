package wire

import (
	"cmp"
	"slices"
	"strconv"
	"strings"

	"github.com/creto-systems/creto/meter/genai"
)

const (
	// defaultSearches is the limit that the gateway adds to a request without one. It is also the
	// estimated number of web searches where an API has no limit.
	defaultSearches = 10
	// assumedToolSearches is the estimated number of tool searches in one call.
	assumedToolSearches = 4
)

// hostedTools maps the vendors' names of the tools that they run, without a version, to one name for
// policies.
var hostedTools = table(map[string]string{
	"web_search": `web_search web_search_2025_08_26 web_search_preview web_search_preview_2025_03_11
		web_search_options googleSearch googleSearchRetrieval google_search enterpriseWebSearch exaAiSearch
		parallelAiSearch nova_grounding browser_search x_search enable_search search_parameters`,
	"tool_search":    "tool_search tool_search_tool_bm25 tool_search_tool_regex",
	"web_fetch":      "web_fetch urlContext",
	"code_execution": "code_execution code_interpreter codeExecution nova_code_interpreter shell",
	"file_search":    "file_search fileSearch retrieval",
	"mcp":            "mcp mcp_servers mcp_toolset mcpServers",
	"unknown":        "prompt input.tools messages.tools plugins", // they can enable tools without listing them
})

// HostedTools returns the sorted names of the tools that the provider can run during the call. A tool
// that the gateway does not know has the name of its type.
func (r *Request) HostedTools() []string {
	if r.API.Counts() {
		return nil
	}
	return r.namedTools()
}

func (r *Request) namedTools() (names []string) {
	for _, name := range r.unbounded {
		name, isTool := strings.CutPrefix(unversioned(name), "tools.")
		if common := hostedTools[name]; isTool || common != "" {
			names = append(names, cmp.Or(common, name, "unknown"))
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// HostedInRun is HostedTools for a call from a run. It adds url_source if the provider downloads part
// of the prompt. To count tokens, a provider does that too, and can ask MCP servers for their tools.
func (r *Request) HostedInRun() []string {
	names := r.HostedTools()
	if r.API.Counts() && slices.Contains(r.namedTools(), "mcp") {
		names = append(names, "mcp")
	}
	if r.has(urlSource) {
		names = append(names, "url_source")
	}
	return names
}

// Unmetered returns the entries of Bounds.Unbounded that leave a call without a known cost.
func (r *Request) Unmetered(unbounded []string) []string {
	return slices.DeleteFunc(slices.Clone(unbounded), func(name string) bool {
		switch name {
		case "tools.code_interpreter", "tools.file_search", "tools.image_generation":
			return false
		case "background": // only a stream has its usage
			return r.Stream
		}
		return !chargedTools[name] && !strings.HasPrefix(name, "tools.nova_")
	})
}

// search reads a web search tool.
func (p *parser) search(name string, v value) {
	p.searchOptions(v)
	p.addEstimable("tools.", name, asSearch)
	if p.API == Responses {
		p.searchTool = genai.AddSearchTool(p.searchTool, name)
	}
	if p.API.Anthropic() {
		p.searchTools = append(p.searchTools, limitedSearch{v, "max_uses", statedLimit(v.get("max_uses"))})
	}
}

// statedLimit returns 0 if a limit is absent, and unknownSize if a server could read it as no limit.
func statedLimit(v value) uint64 {
	if n, _ := wholeNumber(v); !v.null() {
		return cmp.Or(n, unknownSize)
	}
	return 0
}

// A limitedSearch is the place in a request that limits the number of searches.
type limitedSearch struct {
	object value
	field  string
	stated uint64 // 0 if the request has no limit
}

// limit returns the limit as it is sent, or unknownSize.
func (s limitedSearch) limit(l Limits) uint64 {
	if !l.HostedSearch || s.stated == unknownSize {
		return cmp.Or(s.stated, unknownSize)
	}
	return min(cmp.Or(s.stated, defaultSearches), cmp.Or(l.MaxSearches, unknownSize))
}

func (r *Request) searchLimits() []limitedSearch {
	if r.API == Responses {
		return []limitedSearch{{r.root, "max_tool_calls", r.maxToolCalls}}
	}
	return r.searchTools
}

// webSearches returns how often a tool can search the web, or unknownSize.
func (r *Request) webSearches(how estimate, l Limits) (n uint64) {
	if r.API == GenerateContent || how == asSearchOptions && l.HostedSearch {
		return defaultSearches
	}
	for _, s := range r.searchLimits() {
		n = add(n, s.limit(l))
	}
	return cmp.Or(n, r.maxToolCalls, unknownSize)
}

// withHostedSearch leaves Limits.HostedSearch set only if the request has a search to estimate. A
// request that needs an allowance stays as it is, because a limit would apply to its other tools too.
func (r *Request) withHostedSearch(l Limits) Limits {
	var b Bounds
	r.sortUnbounded(&b, l)
	l.HostedSearch = l.HostedSearch && b.Searches+b.ToolSearches > 0 && len(b.Unbounded) == 0 && !r.API.Counts()
	return l
}

// SearchLimit returns the limit on searches that [Request.Encode] adds or lowers, or 0.
func (r *Request) SearchLimit(l Limits) (limit uint64) {
	r.eachChangedSearchLimit(l, func(_ limitedSearch, n uint64) { limit = n })
	return limit
}

func (r *Request) encodeSearchLimits(p *patch, l Limits) {
	r.eachChangedSearchLimit(l, func(s limitedSearch, n uint64) { p.set(s.object, s.field, strconv.FormatUint(n, 10)) })
}

func (r *Request) eachChangedSearchLimit(l Limits, visit func(s limitedSearch, limit uint64)) {
	if l = r.withHostedSearch(l); !l.HostedSearch {
		return
	}
	for _, s := range r.searchLimits() {
		if n := s.limit(l); n != s.stated {
			visit(s, n)
		}
	}
}

// hostedInput estimates the input of a call with hosted search, beyond one pass for each web search.
func (r *Request) hostedInput(b *Bounds, l Limits, prompt uint64) (tokens uint64) {
	if r.API.Anthropic() && b.Searches > 0 {
		// Claude reads all earlier results in each pass, and they average under half of SearchTokens.
		// It makes one more pass after a search that the limit refuses.
		rereads := b.Searches * (b.Searches - 1) / 2
		tokens = add(prompt, multiply(rereads, l.SearchTokens/2))
	}
	// A deferred tool is in the prompt only after a search has found it.
	if prompt >= r.size {
		prompt -= min(prompt, r.deferredSize)
	}
	return add(tokens, multiply(b.ToolSearches, add(prompt, min(r.deferredSize, l.SearchTokens))))
}

// searchHistory reads an earlier search or its result, whose size in tokens has no bound. With hosted
// search, it counts as one token for two bytes, because results are in base64.
func (p *parser) searchHistory(v value) {
	p.features |= imageInput
	p.current.searchSize += p.jsonSize(v)/2 + 1
	for reference := range v.get("content").get("tool_references").elements() {
		p.current.tools = append(p.current.tools, reference.get("tool_name").text())
	}
}
