package gateway

import (
	"cmp"
	"crypto/sha256"
	"maps"
	"math"
	"math/rand/v2"
	"slices"
	"strings"

	"github.com/creto-systems/creto/gateway/platform"
	"github.com/creto-systems/creto/gateway/wire"
)

// target is a deployment and a model that it serves, as the price book names it.
type target struct {
	*deployment
	model string
	// guardedBy is the deployment whose guardrail this one inherits as its fallback, or nil.
	guardedBy *deployment
}

// runsClaude reports whether the target is Claude itself. On a cloud, upstream_model can be any name.
func (t target) runsClaude() bool {
	return !t.Local && (strings.Contains(t.upstreamModel(), "claude") || t.Platform != "" && strings.Contains(t.model, "claude"))
}

type member struct {
	target
	weight uint16
}

// router finds the deployments for the model name of a request.
type router struct {
	named       map[string][]member // by alias, deployment name or model
	upstream    map[string][]member // by upstream_model
	passthrough []member            // deployments without a model
	all         []*deployment
	// primaries has, by name, the guarded deployments that an alias or a model puts before a deployment.
	primaries map[string][]string
}

func newRouter(c *Config) (*router, error) {
	r := &router{named: map[string][]member{}, upstream: map[string][]member{}}
	byName := map[string]*deployment{}
	for _, config := range c.Deployments {
		d, err := newDeployment(config)
		if err != nil {
			return nil, err
		}
		byName[d.Name], r.all = d, append(r.all, d)
		if d.Model == "" {
			r.passthrough = append(r.passthrough, member{target: target{deployment: d}})
			continue
		}
		if d.UpstreamModel != "" {
			r.upstream[d.UpstreamModel] = append(r.upstream[d.UpstreamModel], member{target: target{deployment: d, model: d.Model}})
		}
		for _, name := range slices.Compact([]string{d.Name, d.Model}) {
			r.named[name] = append(r.named[name], member{target: target{deployment: d, model: d.Model}})
		}
	}
	for _, a := range c.Aliases {
		r.named[a.Name] = nil
		for _, m := range a.Deployments {
			r.named[a.Name] = append(r.named[a.Name], member{target{deployment: byName[m.Name], model: byName[m.Name].Model}, m.Weight})
		}
	}
	r.findPrimaries()
	return r, nil
}

// members returns the deployments that can serve a model name. If cloudID is set, the name came
// through a route of Bedrock or Vertex AI, so only that platform is known to understand it.
func (r *router) members(api wire.API, name string, cloudID bool) []member {
	if _, ok := r.named[name]; ok || !namePattern.MatchString(name) {
		return r.namedFor(api, name)
	}
	passthrough := r.passthroughFor(api, name)
	var own []string // Anthropic's names for a platform's ID
	if api.Anthropic() {
		own = platform.AnthropicNames(name)
	}
	if own == nil {
		return passthrough
	}
	// The platform that has the ID comes first, because an ID can choose a geography.
	if hosts := slices.DeleteFunc(slices.Clone(passthrough), func(m member) bool { return !m.host().Wraps(api) }); len(hosts) > 0 {
		return hosts
	}
	if platform.IsBedrockID(name) && r.passesToBedrock(api) { // but not in the ID's region or geography
		return nil
	}
	if len(passthrough) > 0 && !cloudID { // a proxy can know the ID
		return passthrough
	}
	for _, name := range own {
		if _, ok := r.named[name]; ok {
			return r.namedFor(api, name)
		}
	}
	return r.passthroughFor(api, own[0])
}

// namedFor returns the members of an alias, a deployment or a model that serve an API.
func (r *router) namedFor(api wire.API, name string) []member {
	return serving(api, r.named[name])
}

func serving(api wire.API, members []member) []member {
	return slices.DeleteFunc(slices.Clone(members), func(m member) bool {
		// An ARN hides its model, so the price book's name decides whether it computes embeddings.
		return !m.serves(api) || m.host().Excludes(api, m.upstreamModel()) || api == wire.BedrockEmbeddings && m.host().Excludes(api, m.model)
	})
}

// orByUpstreamModel returns the deployments whose upstream_model is name, such as a profile's ARN or
// an Azure deployment's name. It returns found if there are none, or if the name has another meaning.
func (r *router) orByUpstreamModel(found []member, api wire.API, name string, b *book) []member {
	members := serving(api, r.upstream[name])
	if _, named := r.named[name]; named || len(members) == 0 {
		return found
	}
	// Bedrock counts a model's tokens even if the book has no price for the region.
	counts := api.Counts() && platform.IsBedrockID(name)
	if slices.ContainsFunc(found, func(m member) bool { return counts || b.prices(m.target) }) {
		return found
	}
	return members
}

// rank orders members: those with a weight in weighted random order, then the others. Targets with an
// open circuit breaker, and those that avoid reports, come last. If conversation is not empty, it
// decides the random order, so that every replica sends the conversation to the same prompt cache.
func rank(members []member, conversation string, avoid func(target) bool) []target {
	type ranked struct {
		target
		last int
		draw float64
	}
	var list []ranked
	for _, m := range members {
		t := ranked{target: m.target, draw: math.Inf(1)}
		if m.weight > 0 {
			t.draw = draw(conversation, m.Name) / float64(m.weight) // the lowest draw wins in proportion to its weight
		}
		if m.breakerOpen() {
			t.last = 1
		}
		if avoid(t.target) {
			t.last = 2
		}
		list = append(list, t)
	}
	slices.SortStableFunc(list, func(a, b ranked) int { return cmp.Or(cmp.Compare(a.last, b.last), cmp.Compare(a.draw, b.draw)) })
	out := make([]target, len(list))
	for i := range list {
		out[i] = list[i].target
	}
	return out
}

// draw returns an exponentially distributed number, which is fixed for a conversation and a deployment.
func draw(conversation, deployment string) float64 {
	if conversation == "" {
		return rand.ExpFloat64()
	}
	return rand.New(rand.NewChaCha8(sha256.Sum256([]byte(deployment + " " + conversation)))).ExpFloat64()
}

// conversation identifies the conversation of a request, if the members have weights. It is "" if unknown.
func (x *exchange) conversation(members []member) string {
	if !slices.ContainsFunc(members, func(m member) bool { return m.weight > 0 }) {
		return ""
	}
	if session, _ := x.labels(); session != "" {
		return session
	}
	return x.request.Conversation()
}

// passthroughFor returns the deployments without a model that can get a request. It leaves out a
// platform that lacks the model; book.servers does the same for other providers.
func (r *router) passthroughFor(api wire.API, model string) []member {
	var members []member
	for _, m := range r.passthrough {
		host := m.host()
		if m.model = model; host.Platform == platform.Vertex && api.Anthropic() {
			m.model = platform.VertexName(model)
		}
		if m.serves(api) && (m.Platform == "" || !host.Wraps(api) || host.Accepts(api, m.model)) {
			members = append(members, m)
		}
	}
	return members
}

// passesToBedrock reports whether a deployment without a model serves an API on Bedrock.
func (r *router) passesToBedrock(api wire.API) bool {
	return slices.ContainsFunc(r.passthrough, func(m member) bool { return m.Platform == PlatformBedrock && m.serves(api) })
}

// models returns the names that requests can use, sorted.
func (r *router) models(b *book) []string { return slices.Sorted(maps.Keys(r.pricedTargets(b))) }

// pricedTargets returns the targets with a price, by the name that requests use.
func (r *router) pricedTargets(b *book) map[string][]target {
	targets := map[string][]target{}
	for _, m := range r.passthrough {
		for _, name := range b.modelsOf(m.deployment) {
			targets[name] = append(targets[name], target{deployment: m.deployment, model: name})
		}
	}
	for name, members := range r.named {
		var priced []target
		for _, m := range members {
			if t := (target{deployment: m.deployment, model: m.Model}); b.prices(t) {
				priced = append(priced, t)
			}
		}
		if len(priced) > 0 { // such a name is not passed through
			targets[name] = priced
		}
	}
	return targets
}
