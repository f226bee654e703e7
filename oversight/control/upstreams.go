package control

// kindUpstreamRecord is the event in which a node or a separate gateway states its providers or MCP servers.
const kindUpstreamRecord = "upstream.record"

const kindUpstreamSet = "upstream.set"

// SkipsSecondPerson marks an MCP server without a second person, at an address that has needed one.
const SkipsSecondPerson = "lets calls skip the second person"

// FirstOfTwo is the State of a change request's confirmation that a second admin must follow, from level 9.
const FirstOfTwo = "first of two"

// upstreamChange describes a new or changed entry. Its Parameters name the MCP server that it bypasses.
func (h *History) upstreamChange(f *Facts) (c Change) {
	if text := h.otherChange(kindUpstreamSet, f); f.Parameters == "" {
		c.add("", "%s", text)
	} else {
		c.add(SkipsSecondPerson, "%s, although that address has needed a second person under the name %s", text, f.Parameters)
	}
	return c
}

// upstreamPhrases are phrases for the kinds of package upstream, which exist from level 9.
var upstreamPhrases = map[string]string{
	kindUpstreamRecord: "recorded the NAME that it serves: STATE",
	"upstream.remove":  "removed NAME",
	kindUpstreamSet:    "set NAME to STATE",
}

// specificPhrase returns the phrase for facts that only level 9 has, or "".
func specificPhrase(kindName string, f *Facts) string {
	switch {
	case kindName == "channel.set" && f.State != "":
		return "set the channel NAME to send mail through STATE"
	case kindName == "workload.bind" && f.State == SignsUp:
		return phrases[kindName] + ", which " + SignUpText
	case kindName == "change.accept" && f.State == FirstOfTwo:
		return phrases[kindName] + ", as the first of two admins"
	case kindName == kindUpstreamRecord && !f.Subject.IsZero():
		return "recorded the NAME that the separate gateway SUBJECT serves: STATE"
	}
	return ""
}
