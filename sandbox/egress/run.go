package egress

import (
	"cmp"
	"net/http"
	"slices"
	"strconv"
	"strings"

	"github.com/creto-systems/creto/nhi/registry"
	"github.com/creto-systems/creto/sandbox/runspec"
)

// keyHeaders are the headers in which the inference gateway accepts a token. It reads none from the query.
var keyHeaders = []string{"Authorization", "X-Api-Key", "X-Goog-Api-Key", "Api-Key"}

func (s *Session) isRun() bool { return s.hooks.Actions != nil }

// EndModelCalls keeps the processes that a run's program has left behind from calling models.
func (s *Session) EndModelCalls() { s.finishing.Store(true) }

// isToolHook reports whether the node itself serves an endpoint. That traffic is not egress, so it is
// neither decided nor metered.
func (s *Session) isToolHook(to endpoint) bool {
	return s.hooks.ToolHook != nil && to == endpoint{runspec.HookHost, 80}
}

// isInference reports whether an endpoint is the inference gateway's real address.
func (g *Gateway) isInference(to endpoint) bool {
	if g.inference == nil {
		return false
	}
	if address, ok := g.mapping(to); ok && address.String() == g.inference.Host {
		return true
	}
	port := cmp.Or(g.inference.Port(), map[string]string{"http": "80", "https": "443"}[g.inference.Scheme])
	return strings.EqualFold(to.host, g.inference.Hostname()) && strconv.Itoa(int(to.port)) == port
}

// checkRunKey refuses a run's model call with any key but its own placeholder, because the ledger
// would not count that call. It refuses every call once the program has ended.
func (s *Session) checkRunKey(h http.Header) *refusal {
	if s.finishing.Load() {
		return deny(ruleRun, "the run's program has ended, so the run makes no more model calls")
	}
	for _, name := range keyHeaders {
		for word := range strings.FieldsSeq(strings.Join(h[name], " ")) {
			own := slices.ContainsFunc(s.secrets, func(l *lease) bool { return l.issued && l.placeholder == word })
			if !own && !strings.EqualFold(word, "Bearer") {
				return deny(ruleRunToken, "the header %s has a key that is not this run's; use the run's ANTHROPIC_API_KEY or OPENAI_API_KEY", name)
			}
		}
	}
	return nil
}

// hasCretoToken finds the calls to gateways whose names the node does not know, such as other replicas.
func hasCretoToken(h http.Header) bool {
	return slices.ContainsFunc(keyHeaders, func(name string) bool { return strings.Contains(strings.Join(h[name], " "), registry.TokenPrefix) })
}

var errUncounted = deny(ruleRunToken, "a run reaches Creto only at http://%s, with its own key", InferenceHost)
