package setup

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"

	"github.com/creto-systems/creto/internal/boundedfile"
	"github.com/creto-systems/creto/internal/durable"
	"github.com/creto-systems/creto/internal/passphrase"
	"github.com/creto-systems/creto/ledger/verify"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	creto "github.com/creto-systems/creto/sdk/go"
	"github.com/creto-systems/creto/setup/consent"
	"github.com/creto-systems/creto/setup/hosts"
	"github.com/creto-systems/creto/setup/recovery"
	"github.com/creto-systems/creto/setup/spec"
	"github.com/creto-systems/creto/setup/tenant"
)

const fixClocks = "synchronize the hosts' clocks, or state their error with node: {time: {max_error: 100ms}}"

var errNoLeader = errors.New("none of the hosts is the leader; start a majority of the nodes, and open ports 7400 and 7401 between them; " +
	"if a majority is lost for good, follow docs/runbooks/lost-quorum.md")

var errClockUnsure = errors.New("a host does not report its clock as synchronized, so the cluster cannot certify time; " + fixClocks)

// cluster is what all steps of a run share: the cluster's keys and hosts, and the user's consent.
type cluster struct {
	Config
	dir      string
	recovery *recovery.File
	hosts    *hosts.Set // nil in a run that does not need the hosts

	planned consent.Confirmed
	changes int // that this run has begun
	// beforeChange, if set, follows each confirmation.
	beforeChange func() error
	// restartsConfirmed is set by a rotation, whose plan does not list each restart.
	restartsConfirmed bool
}

func (c *cluster) openRecovery() (err error) {
	path := c.recovery.Path
	if !hosts.Exists(path) {
		return fmt.Errorf("%s does not exist; this command %w, so put your stored copy there", path, recovery.ErrNeeded)
	}
	if c.recovery.Passphrase, err = c.Passphrase("passphrase of "+path, false); err != nil {
		return err
	}
	if err = c.recovery.Open(); errors.Is(err, passphrase.ErrWrong) {
		return fmt.Errorf("%w; after --rotate, use the new one; if it is lost, see docs/runbooks/lost-passphrase.md", err)
	}
	return err
}

// saveRecovery replaces the recovery file with one that still has all its keys.
func (c *cluster) saveRecovery() error {
	if err := c.recovery.Save(); err != nil {
		return err
	}
	c.Log("Updated %s for the new nodes. Replace your stored copy.", c.recovery.Path)
	return nil
}

// editState reads creto.state again, because the tenant's plan also writes it.
func (c *cluster) editState(edit func(*tenant.State)) error {
	state, err := tenant.LoadState(c.File, c.recovery.Tenant)
	if err != nil {
		return err
	}
	edit(state)
	return state.Write()
}

// updateHosts has the driver meet the needs of the hosts, as of their last observation.
func (c *cluster) updateHosts(ctx context.Context) error {
	needs, err := c.hosts.Needs()
	if err != nil {
		return err
	}
	plan, err := c.hosts.Driver.PlanUpdates(ctx, needs)
	if err != nil || plan.Apply == nil {
		return err
	}
	if !c.restartsConfirmed {
		if err := c.confirm(plan.Changes...); err != nil {
			return err
		}
	}
	return plan.Apply(ctx)
}

// awaitLeader waits until the cluster can create a strict tenant. It observes the hosts.
func (c *cluster) awaitLeader(ctx context.Context) (leader hosts.Probe, err error) {
	temporary := func(err error) bool {
		return !errors.Is(err, errClockUnsure) && len(c.hosts.Drained()) < len(c.File.Hosts)
	}
	err = c.hosts.Await(ctx, "a leader and certified time", temporary, func() error {
		c.hosts.Observe(ctx)
		probes := c.hosts.Probes
		var found bool
		leader, found = c.hosts.FindLeader(ctx, probes)
		switch st := leader.Status; {
		case !found:
			return errNoLeader
		case st.GetDraining():
			return errors.New("the leader accepts no change until it restarts")
		case st.GetTimeQuality() != "GOOD" && len(probes) > 1 && slices.ContainsFunc(probes, hosts.Probe.ClockUnsure):
			return errClockUnsure
		case st.GetTimeQuality() != "GOOD" && st.GetTimeQuality() != "SINGLE":
			return fmt.Errorf("the hosts do not agree on the time (its quality is %s); %s", st.GetTimeQuality(), fixClocks)
		}
		return nil
	})
	return leader, err
}

// compareHead fails if the cluster was rolled back. Otherwise it saves the head for the next run.
func (c *cluster) compareHead(ctx context.Context, leader hosts.Probe) error {
	if c.CompareHead == nil {
		return nil
	}
	client, err := creto.Dial(ctx, c.hosts.ClientOptions(leader.Addr))
	if err != nil {
		return err
	}
	defer client.Close()
	return c.CompareHead(ctx, client)
}

func (c *cluster) bundleFile() string { return filepath.Join(c.dir, "bundle.pem") }

// saveBundle writes the CA certificates that clients of the nodes' own ports need, if they have changed.
func (c *cluster) saveBundle() error {
	bundle := c.recovery.TrustedCAs()
	if saved, err := boundedfile.Read(c.bundleFile(), spec.MaxKeySize); err == nil && bytes.Equal(saved, bundle) {
		return nil
	}
	if err := durable.Replace(c.bundleFile(), bundle, 0o644); err != nil {
		return err
	}
	c.Log("Wrote %s, the cluster's CA certificate. gRPC clients of the nodes' own ports need it.", c.bundleFile())
	return nil
}

// saveTrust writes the cluster's public keys, and keeps them and the voters' addresses in the recovery file.
func (c *cluster) saveTrust(ctx context.Context, leader hosts.Probe) error {
	client, err := creto.Dial(ctx, c.hosts.ClientOptions(leader.Addr))
	if err != nil {
		return err
	}
	defer client.Close()
	answer, err := cretov1.NewLedgerServiceClient(client).GetTrust(ctx, &cretov1.GetTrustRequest{})
	if err != nil {
		return err
	}
	if !c.recovery.HasKeys() {
		return durable.Replace(c.hosts.TrustFile(), []byte(answer.GetTrust()), 0o644)
	}
	now, err1 := verify.ParseTrust([]byte(answer.GetTrust()))
	saved, err2 := verify.ParseTrust([]byte(c.recovery.Trust))
	if err := errors.Join(err1, err2, durable.Replace(c.hosts.TrustFile(), []byte(answer.GetTrust()), 0o644)); err != nil {
		return err
	}
	if now.Fingerprint() == saved.Fingerprint() {
		return nil
	}
	c.recovery.Trust, c.recovery.Voters = answer.GetTrust(), nil
	for _, m := range leader.Status.GetMembers() {
		if m.GetVoter() && m.GetGrpcAddr() != "" {
			c.recovery.Voters = append(c.recovery.Voters, m.GetGrpcAddr())
		}
	}
	return c.saveRecovery()
}
