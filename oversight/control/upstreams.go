package control

// kindUpstreamRecord is the event in which a node or a separate gateway states its providers or MCP servers.
const kindUpstreamRecord = "upstream.record"

// upstreamPhrases are phrases for the kinds of package upstream, which exist from level 9.
var upstreamPhrases = map[string]string{
	kindUpstreamRecord: "recorded the NAME that it serves: STATE",
	"upstream.remove":  "removed NAME",
	"upstream.set":     "set NAME to STATE",
}

// specificPhrase returns the phrase for facts that only level 9 has, or "".
func specificPhrase(kindName string, f *Facts) string {
	switch {
	case kindName == "channel.set" && f.State != "":
		return "set the channel NAME to send mail through STATE"
	case kindName == kindUpstreamRecord && !f.Subject.IsZero():
		return "recorded the NAME that the separate gateway SUBJECT serves: STATE"
	}
	return ""
}
