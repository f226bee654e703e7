package domains

import (
	"testing"

	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi/registry"
)

func TestToolScopeCountsOnlyItsCalls(t *testing.T) {
	for name, c := range map[string]struct {
		active uint32
		change func(*kind.UsageBody)
		want   verify.OutcomeCode
	}{
		"one call":          {level.MCPAuthority, func(*kind.UsageBody) {}, verify.OutcomeAccepted},
		"level 5":           {level.V5, func(*kind.UsageBody) {}, verify.OutcomeUnauthorized},
		"two calls":         {level.MCPAuthority, func(b *kind.UsageBody) { b.Quantities[0].N = 2 }, verify.OutcomeUnauthorized},
		"another meter":     {level.MCPAuthority, func(b *kind.UsageBody) { b.Quantities[0].Meter = "llm_tokens_output" }, verify.OutcomeUnauthorized},
		"another server":    {level.MCPAuthority, func(b *kind.UsageBody) { b.Dims[0].Value = "bank" }, verify.OutcomeUnauthorized},
		"past the quota":    {level.MCPAuthority, func(b *kind.UsageBody) { b.Happened = true }, verify.OutcomeUnauthorized},
		"another dimension": {level.MCPAuthority, func(b *kind.UsageBody) { b.Dims = append(b.Dims, kind.Dim{Name: "x", Value: "y"}) }, verify.OutcomeUnauthorized},
	} {
		t.Run(name, func(t *testing.T) {
			s := newShop(t, c.active)
			s.link = s.Delegate(nil, s.ada, s.bot, func(l *registry.Link) {
				l.Scopes[0].Actions, l.Scopes[0].Caps = []string{"mcp.wiki.*"}, map[string]uint64{"tokens": 5}
			})
			body := usage("tool_calls", 1, "")
			body.Dims = []kind.Dim{{Name: "server", Value: "wiki"}, {Name: "tool", Value: "search"}}
			c.change(&body)
			s.Want(c.want, s.do(kind.Usage, body))
		})
	}
}
