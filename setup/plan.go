package setup

import (
	"context"
	"errors"
	"slices"

	"github.com/creto-systems/creto/setup/consent"
	"github.com/creto-systems/creto/setup/hosts"
	"github.com/creto-systems/creto/setup/recovery"
	"github.com/creto-systems/creto/setup/tenant"
)

// plan is all that a run is going to change in a running cluster, in the order of the work.
type plan struct {
	tenant    *tenant.Plan
	rotation  []consent.Change
	members   *membership
	sandboxes *sandboxHosts // nil if they could not be read
	hosts     hosts.Plan    // only to be listed: apply observes the hosts again, because earlier steps can take minutes

	// A host that cannot be planned for must not hold up the tenant or the members.
	hostsErr error
}

// newPlan observes the cluster, and changes nothing. Close the tenant's plan after use.
func (s *Setup) newPlan(ctx context.Context, leader hosts.Probe, members *membership) (p *plan, err error) {
	p = &plan{members: members}
	if s.Rotate && s.recovery.Rotation == nil {
		if p.rotation, err = (rotation{s.cluster}).plan(); err != nil {
			return nil, err
		}
	}
	if p.tenant, err = s.planTenant(ctx, leader); err != nil {
		return nil, err
	}
	s.findings = append(s.findings, finding{review: p.tenant.Review})
	s.loadFingerprints() // the tenant's plan can take over another workstation's state
	if p.sandboxes, p.hostsErr = planSandboxHosts(ctx, s.cluster, p.tenant.Restore); p.hostsErr == nil {
		p.hosts, p.hostsErr = s.planHosts(ctx, p)
	} else if errors.Is(p.hostsErr, recovery.ErrNeeded) {
		p.tenant.Close(ctx)
		return nil, p.hostsErr
	}
	return p, nil
}

func (s *Setup) planTenant(ctx context.Context, leader hosts.Probe) (*tenant.Plan, error) {
	s.tenantFindings = nil
	once := func(to func(string, ...any), line string) {
		if !s.printed[line] {
			s.printed[line] = true
			to("%s", line)
		}
	}
	report := func(f finding) func(string) {
		return func(line string) {
			s.tenantFindings = append(s.tenantFindings, f)
			once(s.Print, line)
		}
	}
	level, err := login{s.cluster}.levelToConfirm(ctx)
	if err != nil {
		return nil, err
	}
	invite := s.Invite
	s.Invite = "" // a run's second plan must not end the first one's invitation
	return tenant.NewPlan(ctx, tenant.Config{
		File: s.File, Recovery: &s.recovery.Data, Prices: s.prices, Cluster: s.hosts.ClientOptions(leader.Addr), Turn: s.turn,
		Print: func(line string) { once(s.Print, line) },
		Warn:  func(line string) { once(s.Log, "warning: "+line) },
		Differences: tenant.Differences{
			Kept:       report(finding{kind: kept}),
			Incomplete: report(finding{kind: pending}),
			Blocked:    report(finding{kind: blocked}),
		},
		Ask:        s.Offer,
		Login:      s.Login,
		Emergency:  s.Emergency,
		Invite:     invite,
		ClusterDir: s.dir,

		Hosts: tenant.Hosts{HostsOutdated: s.hosts.Outdated(), LevelToConfirm: level},
	})
}

// planHosts returns the changes of the hosts that have a node.
func (s *Setup) planHosts(ctx context.Context, p *plan) (hosts.Plan, error) {
	tenantChanges := len(p.tenant.Changes) > 0 // which a failing gateway can be waiting for
	if !tenantChanges {
		if err := s.hosts.AwaitGateways(ctx, false); err != nil {
			return hosts.Plan{}, err
		}
	}
	needs, err := s.hosts.Needs()
	if err != nil {
		return hosts.Plan{}, err
	}
	needs = slices.DeleteFunc(needs, func(n hosts.Need) bool { return slices.Contains(p.members.unstarted, n.Host) })
	for i, n := range needs {
		if n.Action == hosts.Repair && tenantChanges {
			needs[i].Action = hosts.None
		}
	}
	return s.hosts.Driver.PlanUpdates(ctx, needs)
}

// confirmPlan lists the whole plan, and asks once.
func (s *Setup) confirmPlan(p *plan) error {
	changes := slices.Concat(p.tenant.Changes, p.rotation, p.members.lines())
	if p.sandboxes != nil {
		changes = slices.Concat(changes, p.sandboxes.steps.changes(), p.hosts.Changes)
	}
	for _, change := range p.hosts.ToDo {
		s.Log("To do, with the commands at the end: %s.", change)
	}
	s.planned.Add(changes)
	return s.ask(changes)
}
