package setup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"reflect"
	"slices"

	"github.com/creto-systems/creto/ops/backupwait"
	"github.com/creto-systems/creto/setup/hosts"
	"github.com/creto-systems/creto/setup/tenant"
)

// converge observes a running cluster, plans, asks, applies and reports.
func (s *Setup) converge(ctx context.Context) error {
	leader, err := s.awaitReady(ctx)
	if err != nil {
		return err
	}
	if err := s.compareHead(ctx, leader); err != nil {
		return err
	}
	members, err := planMembers(s.cluster, leader)
	if err != nil {
		return err
	}
	if err := (login{s.cluster}).checkSteps(slices.Concat(members.steps, members.later)); err != nil {
		return err
	}
	if err := s.prepare(ctx, leader); err != nil {
		return err
	}
	p, err := s.newPlan(ctx, leader, members)
	if err != nil {
		return s.restoreKEKs(ctx, err)
	}
	defer p.tenant.Close(ctx)
	if err := s.confirmPlan(p); err != nil {
		return err
	}
	if err := s.applyToLedger(ctx, p); err != nil {
		return err
	}

	// What has changed so far needs its backup, also if a host fails.
	hostsErr := s.applyToHosts(ctx, p)
	if s.recovery.Rotation != nil && !errors.Is(hostsErr, errRotationWaits) {
		s.Log("warning: %v. Run setup again, with the new passphrase.", errRotationWaits)
	}
	if ctx.Err() != nil {
		return errors.Join(cmp.Or(hostsErr, ctx.Err()), backups{s.cluster}.owe())
	}
	if hostsErr != nil {
		s.findings = append(s.findings, finding{kind: pending})
	}
	return errors.Join(hostsErr, s.finish(ctx, p.members))
}

// awaitReady returns the leader. It has the driver start and update the nodes of a cluster that is not ready.
func (s *Setup) awaitReady(ctx context.Context) (hosts.Probe, error) {
	leader, cause := s.awaitLeader(ctx)
	if cause != nil {
		before := s.changes
		if err := s.updateHosts(ctx); err != nil {
			return leader, err
		}
		if s.changes > before {
			leader, cause = s.awaitLeader(ctx)
		}
	}
	if cause != nil {
		return leader, s.explainNotReady(cause)
	}
	return leader, nil
}

// explainNotReady is for a cluster without a leader or certified time. A new setting may be what it needs.
func (s *Setup) explainNotReady(cause error) error {
	s.hosts.ExplainSilence()
	needs, err := s.hosts.Needs()
	if err != nil {
		return errors.Join(cause, err)
	}
	userUpdates, err := s.hosts.Finish(needs)
	if userUpdates {
		cause = errors.New("the cluster is not ready; update the nodes as shown above, and run setup again")
	}
	if slices.ContainsFunc(needs, func(n hosts.Need) bool { return n.Action == hosts.Start }) {
		cause = fmt.Errorf("%w, and %w", hosts.ErrDown, cause)
	}
	return errors.Join(cause, err)
}

// prepare checks the file against the cluster, and takes the steps without which there can be no plan:
// the file can need a new feature level, and the tenant the keys of an interrupted rotation.
func (s *Setup) prepare(ctx context.Context, leader hosts.Probe) error {
	if err := s.hosts.CheckSettings(); err != nil {
		return err
	}
	if err := (backups{s.cluster}).checkNewBucket(ctx, leader.Status.GetRemoteBackup()); err != nil {
		return err
	}
	if s.Finalize && s.Package == "" && s.recovery.HasKeys() { // a login's run must first find out whether it needs the file
		if _, err := (upgrade{s.cluster}).finalize(ctx); err != nil {
			return err
		}
	}
	if s.recovery.Rotation != nil {
		return rotation{s.cluster}.resume(ctx)
	}
	return nil
}

// applyToLedger changes the tenant, begins a rotation and changes the members.
func (s *Setup) applyToLedger(ctx context.Context, p *plan) (err error) {
	var passphrase string
	if p.rotation != nil { // before any change
		if passphrase, err = (rotation{s.cluster}).askPassphrase(); err != nil {
			return err
		}
	}
	if err := s.applyTenant(ctx, p.tenant); err != nil {
		return err
	}
	if p.rotation != nil {
		if err := s.confirm(p.rotation...); err != nil {
			return err
		}
		if err := (rotation{s.cluster}).begin(ctx, passphrase); err != nil {
			return err
		}
	}
	p.members, err = p.members.apply(ctx)
	return err
}

func (s *Setup) applyTenant(ctx context.Context, p *tenant.Plan) error {
	defer p.Close(ctx) // while the authority's key is still the one that opened it
	if err := s.confirm(p.Changes...); err != nil {
		return err
	}
	if !s.recovery.HasKeys() { // each change request waits for its upload
		return p.Apply(ctx)
	}
	if p.RequestMade && s.File.Backups != "" { // the run that sent the request took its backup too early
		if err := (backups{s.cluster}).owe(); err != nil {
			return err
		}
	}
	return p.Apply(backupwait.Defer(ctx)) // the run ends with a backup
}

// applyToHosts updates the hosts, and takes the steps that need all of them updated.
func (s *Setup) applyToHosts(ctx context.Context, p *plan) error {
	if p.sandboxes != nil { // first, because a rotation waits for every sandbox node
		found, err := p.sandboxes.apply(ctx)
		s.findings = append(s.findings, found...)
		if err != nil {
			return err
		}
	}
	if p.hostsErr != nil {
		return p.hostsErr
	}
	if s.changes > 0 || p.hosts.Apply != nil {
		s.hosts.Observe(ctx)
		if err := s.hosts.AwaitGateways(ctx, false); err != nil { // one that is still starting needs no new files
			return err
		}
		if err := s.updateHosts(ctx); err != nil {
			return err
		}
	}
	if s.recovery.Rotation != nil {
		if err := (rotation{s.cluster}).finish(ctx); err != nil {
			return err
		}
	}
	if s.Finalize && s.Package != "" && !s.recovery.HasKeys() { // the first plan did not know which level to confirm
		if err := s.applyTenantAgain(ctx); err != nil {
			return err
		}
	}
	raised, err := (upgrade{s.cluster}).finalize(ctx)
	if err != nil || !raised && (!p.tenant.WaitsForHosts() || s.hosts.Outdated()) {
		return err
	}
	return s.applyTenantAgain(ctx) // parts of the file may have waited for the new level, or for the hosts
}

func (s *Setup) applyTenantAgain(ctx context.Context) error {
	leader, err := s.awaitLeader(ctx)
	if err != nil {
		return err
	}
	rest, err := s.planTenant(ctx, leader)
	if err != nil {
		return err
	}
	return s.applyTenant(ctx, rest)
}

// finish observes the cluster again, stores what later runs need, and reports.
func (s *Setup) finish(ctx context.Context, members *membership) error {
	leader, err := s.awaitLeader(ctx)
	if err != nil {
		return err
	}
	if err := errors.Join(s.saveTrust(ctx, leader), s.saveBundle(), s.compareHead(ctx, leader)); err != nil {
		return err
	}
	s.findings = slices.Concat(s.findings, s.tenantFindings, s.checkReleases(), s.checkBuckets(ctx), s.checkKEKs(), s.checkArchive(leader.Status.GetArchive()))
	backupErr := backups{s.cluster}.write(ctx, leader.Status.GetRemoteBackup())
	if backupErr != nil {
		s.findings = append(s.findings, finding{kind: pending})
	}
	needs, err := s.handOver(ctx)
	if err == nil {
		err = s.report(needs, members)
	}
	return errors.Join(err, backupErr)
}

// handOver returns what the hosts still need, and leaves that to the user.
func (s *Setup) handOver(ctx context.Context) ([]hosts.Need, error) {
	// Prices that wait for an admin do not come by waiting.
	if err := s.hosts.AwaitGateways(ctx, worst(s.findings) < pending); err != nil {
		return nil, err
	}
	needs, err := s.hosts.Needs()
	if err != nil {
		return nil, err
	}
	if _, err := s.hosts.Finish(needs); err != nil {
		return nil, err
	}
	known, err := s.hosts.Remember()
	if err != nil || reflect.DeepEqual(known, s.hosts.Known) {
		return needs, err
	}
	return needs, s.editState(func(state *tenant.State) { state.NodeSettings = known })
}
