package policy

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/creto-systems/creto/internal/lazy/regexp"
	meter "github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/authz"
	"github.com/creto-systems/creto/oversight/kind"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// warningsTimeout limits how long the reads for warnings can delay a publication.
const warningsTimeout = 3 * time.Second

// permitRule matches a permit outside a comment.
var permitRule = regexp.MustCompile(`(?m)^(?:[^/\n]|/[^/\n])*\bpermit\s*\(`)

// Warnings returns the likely mistakes that can be found without a cluster. b is the result of Body.
func (s *Source) Warnings(b *kind.PublishBody) (warnings []string) {
	engine, err := authz.Compile(Bundle(b))
	if err == nil {
		err = engine.CheckSoftActions([]string{meter.CallReserve, meter.CallResolve})
	}
	if err != nil { // only a warning, because released versions accept such a policy
		warnings = append(warnings, err.Error())
	}
	return append(warnings, s.Lint()...)
}

// Warnings returns the likely mistakes in a policy that is about to be published. It skips the
// checks whose data it cannot read. newChannels will exist by then.
func (c Cluster) Warnings(ctx context.Context, b *kind.PublishBody, newChannels ...string) (warnings []string) {
	ctx, cancel := context.WithTimeout(ctx, warningsTimeout)
	defer cancel()
	if !permitRule.MatchString(b.Hard) {
		warnings = append(warnings, "no rule permits anything, so every action would stop, and only the authority's key can publish this; "+
			`add @id("permit") permit (principal, action, resource); to hard.cedar`)
	}
	if !HasRules(b.Soft) {
		if current, _, err := c.Published(ctx); err != nil {
			warnings = append(warnings, "the new policy has no soft rules, so it requires no approvals")
		} else if HasRules(current.Soft) {
			warnings = append(warnings, "this publication removes all soft rules, so the policy no longer requires any approvals")
		}
	}
	if t, err := c.tenant(ctx); err == nil {
		if fix := OpenToAnyone(authz.Bundle{Hard: []byte(b.Hard), Soft: []byte(b.Soft)}, t); fix != "" {
			warnings = append(warnings, "any person with a signing key can replace this policy; "+fix)
		}
	}
	chains, err := kind.DecodeChains(b.Chains)
	if err != nil || len(chains) == 0 {
		return warnings
	}
	if d, err := c.directory(ctx); err == nil {
		for _, chain := range chains {
			warnings = append(warnings, d.stepWarnings(chain)...)
		}
	}
	r, err := cretov1.NewChannelServiceClient(c.Conn).ListChannels(ctx, &cretov1.ListChannelsRequest{Tenant: c.Tenant[:]})
	if err != nil {
		return warnings
	}
	for _, chain := range chains {
		for _, name := range chain.Channels {
			if !slices.Contains(newChannels, name) && !slices.ContainsFunc(r.GetChannels(), func(ch *cretov1.Channel) bool { return ch.GetName() == name }) {
				warnings = append(warnings, fmt.Sprintf("chain %q: channel %q does not exist; see `creto channel list`", chain.Name, name))
			}
		}
	}
	return warnings
}

func (d directory) stepWarnings(chain kind.Chain) (warnings []string) {
	var voters []nhi.ID // of this step and the earlier ones
	for i, step := range chain.Steps {
		if step.Team { // the voters of this and later steps depend on the requester
			break
		}
		where := fmt.Sprintf("chain %q step %d", chain.Name, i+1)
		for _, group := range step.Groups {
			if len(d.members(group)) == 0 {
				warnings = append(warnings, fmt.Sprintf("%s: group %q has no members yet; check its name, and have them sign in to the console once", where, group))
			}
		}
		asked := Asked{Step: step}
		d.expand(&asked)
		if voters = kind.Union(voters, asked.Eligible); len(voters) < int(step.Approve) {
			warnings = append(warnings, fmt.Sprintf("%s: approve is %d, but %d can vote today", where, step.Approve, len(voters)))
		}
	}
	return warnings
}
