package gateway

import (
	"cmp"
	"encoding/hex"
	"net/http"
	"strings"

	"github.com/creto-systems/creto/internal/lazy/regexp"
	"github.com/creto-systems/creto/meter/kind"
	approval "github.com/creto-systems/creto/oversight/kind"
)

// Headers that name a call's session, in order of precedence. Claude Code, Codex and opencode send
// their own.
var sessionHeaders = []string{"Creto-Session", "X-Claude-Code-Session-Id", "Session-Id", "Session_id", "X-Opencode-Session-Id", "X-Session-Id"}

// labels returns the session and sub-agent IDs that the caller states. Nothing verifies them.
func (x *exchange) labels() (session, subagent string) {
	h := x.r.Header
	session, subagent = firstLabel(h, sessionHeaders...), firstLabel(h, "Creto-Subagent", "X-Claude-Code-Agent-Id")
	// A Codex sub-agent has a thread of its own.
	if h.Get("X-Openai-Subagent") != "" {
		subagent = cmp.Or(subagent, firstLabel(h, "Thread-Id", "X-Openai-Subagent"))
	}
	return withoutAddress(session), withoutAddress(subagent)
}

// withoutAddress replaces a label that has an e-mail address with its digest, because the log is
// permanent. Calls with the same label still belong together.
func withoutAddress(label string) string {
	if !strings.Contains(label, "@") && !strings.Contains(label, "%40") {
		return label
	}
	digest := approval.CallDigest(label)
	return hex.EncodeToString(digest[:16])
}

// firstLabel returns the first of the headers that has 1 to 128 ASCII characters without spaces.
func firstLabel(h http.Header, names ...string) string {
	for _, name := range names {
		if value := h.Get(name); namePattern.MatchString(value) {
			return value
		}
	}
	return ""
}

// repositoryPattern matches HOST/PATH. It excludes the parts of a URL that can hold credentials.
var repositoryPattern = regexp.MustCompile(`^[\w.-]+(:\d{1,5})?(/[\w.~%+-]+)+$`)

// recordRepository adds the repository that the caller states, if the settlement has room for it.
// It must follow all other dimensions.
func (a *attempt) recordRepository() {
	label, dims := firstLabel(a.r.Header, "Creto-Repository"), len(a.settlement.Dims)
	for _, item := range a.settlement.Items {
		dims = max(dims, len(item.Dims))
	}
	if dims < kind.MaxDims && a.g.config.LabelRepositories && repositoryPattern.MatchString(label) {
		a.setDim(kind.DimRepository, label)
	}
}
