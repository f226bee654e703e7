//go:build linux

package company

import (
	"html"
	"net/http"
	"net/url"
	"regexp"
	"strings"
	"testing"

	"github.com/creto-systems/creto/test/fakes/provider"
	"github.com/creto-systems/creto/test/internal/expect"
)

const ownModel = "llama-in-house"

// selfHostedModel: the company runs a model of its own. One entry in the set-up file adds it with its
// price, and the check of the bills confirms that price.
func selfHostedModel(t *testing.T, c *company) {
	ada := c.people["ada"].runClaude(t)
	ada.gpt(t, "Hello.", object{"model": ownModel}).want(t, http.StatusBadRequest, "a `price` under `providers`")

	c.providers["gpus"] = startProvider(c.root, "gpus")
	c.operator.write(t, "gpus.key", providerKey("gpus"))
	c.operator.edit(t, "providers:\n", "providers:\n  - {name: gpus, url: \""+c.providers["gpus"].URL+
		"\", key_file: gpus.key, model: "+ownModel+", local: true, price: {input: 3, output: 15}}\n")
	c.setupOverSSH(t, func() {})
	ada.gpt(t, "Hello.", object{"model": ownModel}).wantAnswer(t)
}

// providerOutage: each vendor in turn refuses the company's key, and then is overloaded. The other one
// keeps working. Since the first chapter, no provider has seen a request for another's model.
func providerOutage(t *testing.T, c *company) {
	ada := c.people["ada"].runClaude(t)
	models := map[string]string{"anthropic": provider.Claude, "openai": provider.GPT}
	for down, up := range map[string]string{"anthropic": "openai", "openai": "anthropic"} {
		for status, want := range map[int64]int{http.StatusUnauthorized: http.StatusBadGateway, 529: 529} {
			c.providers[down].SetPlan(func(string, []byte) provider.Script { return provider.Script{Status: status} })
			for _, path := range []string{"/messages", "/chat/completions"} {
				ada.post(t, path, request(models[down], promptMarker, nil)).want(t, want)
				ada.post(t, path, request(models[up], "Hello.", nil)).wantAnswer(t)
			}
		}
		c.admin.awaitMail(t, `calls to deployment "`+down+`" fail`)
		c.providers[down].SetPlan(proposeCommands)
	}
	ada.gpt(t, "Hello.", object{"model": provider.Gemini}).want(t, http.StatusNotFound, "model_not_found", "Nothing was sent")

	for name, prefix := range map[string]string{"anthropic": "claude-", "openai": "gpt-", "gpus": ownModel} {
		calls := c.providers[name].Bill().Calls
		if len(calls) == 0 {
			t.Errorf("%s got no request", name)
		}
		for _, call := range calls {
			if !strings.Contains(string(call.Body), `"model":"`+prefix) {
				t.Errorf("%s got the request %.300s", name, call.Body)
			}
		}
	}
}

// hostedSearch: Ada's application lets Claude search the web, without a limit. The gateway adds one
// that fits her budget. Then the admin forbids web search in the console, and tool search still works.
func hostedSearch(t *testing.T, c *company) {
	ada := c.people["ada"].runClaude(t)
	web := object{"tools": []object{{"type": "web_search_20250305", "name": "web_search"}}}
	ada.claude(t, "What is new?", web).wantAnswer(t)
	calls := c.providers["anthropic"].Bill().Calls
	find(t, string(calls[len(calls)-1].Body), `"max_uses":([25])\b`)

	c.admin.addHardRule(t, c, `@id("no-web-search")
forbid (principal, action == Action::"inference.reserve", resource)
when { context.hosted_tools.contains("web_search") };`)
	expect.Until(t, "the rule applies", func() bool { return ada.claude(t, "What is new?", web).status != http.StatusOK })
	ada.claude(t, "What is new?", web).want(t, http.StatusForbidden, "no-web-search", "Hosted tools: web_search")
	tools := object{"tools": []object{{"type": "tool_search_tool_bm25_20251119", "name": "tool_search_tool_bm25"}}}
	ada.claude(t, "Find a tool.", tools).wantAnswer(t)
}

// addHardRule publishes the policy with one more rule, in the console's editor.
func (p *person) addHardRule(t testing.TB, c *company, rule string) {
	form := p.draftHardRule(t, c, rule)
	form.Set("reviewed", p.browser.Post(t, c.console("/policy/review"), form).Field(t, "reviewed"))
	p.browser.Confirm(t, c.console("/policy/publish"), form)
}

// draftHardRule returns the editor's form with one more rule.
func (p *person) draftHardRule(t testing.TB, c *company, rule string) url.Values {
	editor := p.browser.Get(t, c.console("/policy/edit"))
	form := url.Values{"base": {editor.Field(t, "base")}}
	for _, m := range regexp.MustCompile(`(?s)<textarea id="([^"]+)"[^>]*>\n(.*?)</textarea>`).FindAllStringSubmatch(editor.Body, -1) {
		form.Set(m[1], html.UnescapeString(m[2]))
	}
	form.Set("hard.cedar", form.Get("hard.cedar")+"\n"+rule+"\n")
	return form
}
