package doctor

import (
	"cmp"
	"context"
	"fmt"
	"strings"

	"golang.org/x/sync/errgroup"
	"google.golang.org/grpc"

	"github.com/creto-systems/creto/access/agents"
	"github.com/creto-systems/creto/access/signinrule"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/oversight/policy"
)

// Supervision is what the policy does about a tenant's supervised agents.
type Supervision struct {
	Supervised int      // sign-in rules and other agents
	Uncovered  []string // those of them whose force-push would run at once
	Err        error    // why they could not be checked
}

// SurveySupervision tries a force-push for each supervised sign-in rule and agent.
func SurveySupervision(ctx context.Context, conn grpc.ClientConnInterface, tenant nhi.ID) (s Supervision) {
	s.Err = s.survey(ctx, policy.Cluster{Conn: conn, Tenant: tenant})
	return s
}

func (s *Supervision) survey(ctx context.Context, c policy.Cluster) error {
	p, err := c.Current(ctx)
	if err != nil {
		return err
	}
	list, err := listSupervised(ctx, c)
	if err != nil {
		return err
	}
	var accounts []nhi.ID
	for _, one := range list {
		accounts = append(accounts, one.by.Account)
	}
	if c, err = c.Preload(ctx, accounts); err != nil {
		return err
	}
	uncovered := make([]bool, len(list))
	g, ctx := errgroup.WithContext(ctx)
	g.SetLimit(concurrentTries)
	for i, one := range list {
		g.Go(func() (err error) {
			uncovered[i], err = c.Uncovered(ctx, p, one.by)
			return err
		})
	}
	if err := g.Wait(); err != nil {
		return err
	}
	for i, one := range list {
		if s.Supervised++; uncovered[i] {
			s.Uncovered = append(s.Uncovered, one.label)
		}
	}
	return nil
}

// concurrentTries lets the reads for hundreds of teams share their round trips to the leader.
const concurrentTries = 16

// supervised is an agent, or the personal agents of a sign-in rule.
type supervised struct {
	label string
	by    policy.Requester
}

func listSupervised(ctx context.Context, c policy.Cluster) (list []supervised, _ error) {
	rules, err := signinrule.Read(ctx, c.Conn, c.Tenant)
	if err != nil {
		return nil, err
	}
	for _, rule := range rules.Rules {
		if signinrule.Supervised(&rule) {
			list = append(list, supervised{fmt.Sprintf("the agents of group %.64q", rule.Group), policy.Requester{Account: rule.Account}})
		}
	}
	others, err := (&agents.Manager{Conn: c.Conn, Tenant: c.Tenant}).ListSupervised(ctx)
	for _, agent := range others {
		list = append(list, supervised{fmt.Sprintf("agent %.64q", cmp.Or(agent.Name, agent.ID.String())), policy.RequesterOf(agent)})
	}
	return list, err
}

// firstNames lists at most maxNamed names, and counts the others.
func firstNames(names []string) string {
	text := strings.Join(names[:min(len(names), maxNamed)], ", ")
	if more := len(names) - maxNamed; more > 0 {
		text += fmt.Sprintf(" and %d more", more)
	}
	return text
}

// CheckSupervision warns about supervised agents that no approval rule covers.
func (r *Report) CheckSupervision(s Supervision) {
	switch c := r.check("supervision", "", Node{}); {
	case s.Err != nil:
		c.notChecked("cannot try the policy on supervised agents", s.Err)
	case len(s.Uncovered) > 0:
		c.warn("for each, "+policy.CoverageFix, "no approval rule covers %s, so even a force-push runs at once", firstNames(s.Uncovered))
	case s.Supervised == 0:
		c.ok("the tenant has no supervised agents")
	default:
		c.ok("a rule holds or denies the force-push of every supervised agent, except in teams that only record")
	}
}
