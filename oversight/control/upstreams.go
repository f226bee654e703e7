package control

// kindUpstreamRecord is the event in which a node states its providers or MCP servers.
const kindUpstreamRecord = "upstream.record"

// upstreamPhrases are phrases for the kinds of package upstream, which exist from level 9.
var upstreamPhrases = map[string]string{
	kindUpstreamRecord: "recorded the NAME that it serves: STATE",
	"upstream.remove":  "removed NAME",
	"upstream.set":     "set NAME to STATE",
}
