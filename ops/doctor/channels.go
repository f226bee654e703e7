package doctor

import (
	"context"
	"slices"

	"google.golang.org/grpc"

	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/notify/channel"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// Notifications are a tenant's channels and the approval chains that use them.
type Notifications struct {
	Channels []*cretov1.Channel
	Chains   []*cretov1.Chain
	Err      error // why the channels could not be listed
}

// SurveyNotifications reads a tenant's channels and chains.
func SurveyNotifications(ctx context.Context, conn grpc.ClientConnInterface, tenant nhi.ID) Notifications {
	list, err := cretov1.NewChannelServiceClient(conn).ListChannels(ctx, &cretov1.ListChannelsRequest{Tenant: tenant[:]})
	if err != nil {
		return Notifications{Err: err} // without the list, every channel of a chain would seem to be missing
	}
	policy, _ := cretov1.NewOversightServiceClient(conn).GetPolicy(ctx, &cretov1.GetPolicyRequest{Tenant: tenant[:]})
	return Notifications{Channels: list.GetChannels(), Chains: policy.GetChains()}
}

// CheckNotifications warns about failing, disabled and missing channels, which can end a step early.
// A rate limit only delays messages.
func (r *Report) CheckNotifications(n Notifications) {
	c, before := r.check("channels", "", Node{}), len(r.Findings)
	if n.Err != nil {
		c.notChecked("cannot read the tenant's channels", n.Err)
	}
	for _, ch := range n.Channels {
		if status, problem := channel.Health(ch); status == channel.StatusFailing || status == channel.StatusDisabled {
			c.warn("fix the cause and run `creto channel test "+ch.GetName()+"`; a step ends early if none of its channels delivers",
				"channel %s is %s: %q", ch.GetName(), status, problem)
		}
	}
	for _, chain := range n.Chains {
		for _, name := range chain.GetChannels() {
			if !slices.ContainsFunc(n.Channels, func(ch *cretov1.Channel) bool { return ch.GetName() == name }) {
				c.warn("add the channel with `creto channel add`, or remove it from the chain and publish the policy",
					"chain %q names channel %q, which does not exist", chain.GetName(), name)
			}
		}
	}
	if len(r.Findings) == before && len(n.Channels) > 0 {
		c.ok("no channel is failing or disabled")
	}
}
