// Package setup takes one YAML file to a running cluster with a tenant, for `creto setup`. DESIGN.md
// describes its steps.
//
// This folder holds the set-up file, the hosts' deployment and the tenant's plan. Its packages may
// import the folders from internal to server in docs/architecture.md, and light packages of later
// ones.
package setup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/creto-systems/creto/billing/pricebook/litellm"
	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/nhi"
	creto "github.com/creto-systems/creto/sdk/go"
	"github.com/creto-systems/creto/setup/hosts"
	"github.com/creto-systems/creto/setup/recovery"
	"github.com/creto-systems/creto/setup/spec"
	"github.com/creto-systems/creto/setup/tenant"
)

// Config connects a Setup to its user.
type Config struct {
	File *spec.File
	// Replace is an entry of File.Hosts that has lost its node's directory, and gets a new node.
	Replace string
	// SSH makes setup change the hosts itself, instead of printing the commands.
	SSH bool
	// Package is a deb or rpm file for the hosts. It needs SSH.
	Package string
	// Finalize raises the feature level, and Rotate replaces the recovery file's keys.
	Finalize, Rotate bool
	// Until, if it is set, is the time after which a restore leaves everything out.
	Until time.Time
	// Overwrite and Unlock are as in [tenant.Turn].
	Overwrite, Unlock bool
	// Emergency, Invite and Login are as in [tenant.Config].
	Emergency, Invite string
	Login             func(ctx context.Context, tenant nhi.ID) (string, error)
	// LoginTenant returns the tenant of the user's login as an admin at a URL, or zero. It can be nil.
	LoginTenant func(url string) nhi.ID
	// NewPassphrase asks for the passphrase that a rotation sets.
	NewPassphrase func(what string) (string, error)
	// Offer asks about an optional step. It returns false if nobody can answer.
	Offer func(question string) bool
	// Passphrase asks for the recovery file's passphrase. A new one is asked for twice.
	Passphrase func(what string, twice bool) (string, error)
	// Confirm returns nil if the changes that were just logged may be made.
	Confirm func() error
	// Log reports progress, and Print the results that the user needs.
	Log, Print func(format string, args ...any)
	// Read returns the content of a file or a URL.
	Read func(ctx context.Context, source string, limit int64) ([]byte, error)
	// CompareHead, if set, fails if the cluster contradicts the head that this machine has saved.
	CompareHead func(context.Context, *creto.Client) error
	// Quote quotes a word for the shell.
	Quote func(string) string
}

// Setup is one run. Later runs do not need the directories that it writes, so they can be deleted
// once the hosts have them.
type Setup struct {
	*cluster
	prices []byte
	turn   *tenant.Turn

	findings       []finding
	tenantFindings []finding       // of the last time that the tenant was applied
	printed        map[string]bool // about the tenant, which a run can apply twice
}

// New returns a Setup that writes beside the description.
func New(c Config) *Setup {
	return &Setup{printed: map[string]bool{}, cluster: &cluster{
		Config: c, dir: filepath.Join(filepath.Dir(c.File.Path), "cluster"), recovery: &recovery.File{Path: recovery.PathFor(c.File.Path)},
	}}
}

// Run takes the next step toward the description, and says what the user must do after it.
func (s *Setup) Run(ctx context.Context) error { return s.withHosts(ctx, s.run) }

// withHosts reads the prices, and calls a step that can write keys for the hosts.
func (s *Setup) withHosts(ctx context.Context, step func(context.Context) error) (err error) {
	cfg := hosts.Config{File: s.File, Recovery: s.recovery, Dir: s.dir, SSH: s.SSH, Package: s.Package, Log: s.Log, Print: s.Print, Quote: s.Quote}
	if s.File.Prices != "" {
		if s.prices, err = s.Read(ctx, s.File.Prices, litellm.MaxSize); err != nil {
			return fmt.Errorf("%s: prices: %w", s.File.Path, err)
		}
		if limits, _ := litellm.ModelLimits(s.prices, ""); len(limits) > 0 { // a gateway refuses a list without any
			cfg.Limits = s.prices
		}
	}
	if s.hosts, err = hosts.Open(ctx, cfg); err != nil {
		return err
	}
	err = step(ctx)
	return errors.Join(err, s.hosts.Driver.Close())
}

func (s *Setup) run(ctx context.Context) (err error) {
	laterRun := hosts.Exists(s.recovery.Path)
	if !laterRun {
		if laterRun, err = (login{s.cluster}).open(ctx); err != nil {
			return err
		}
	}
	notes, err := spec.Check(ctx, s.File, s.prices, laterRun)
	for _, note := range notes {
		s.Log("note: %s", note)
	}
	if err != nil {
		return err
	}
	if !s.recovery.HasKeys() {
		if err := errors.Join(s.File.UnknownProviders()...); err != nil {
			return err
		}
		return login{s.cluster}.explainExpiry(ctx, s.start(ctx, false))
	}
	if laterRun || s.Rotate || s.Finalize {
		err = s.openRecovery()
	} else if err = s.File.RequireBackups(); err == nil {
		err = staging{s.cluster}.found(ctx)
	}
	if err != nil {
		return err
	}
	if err := errors.Join(s.File.UnknownProviders()...); err != nil {
		return err
	}
	isNew, err := staging{s.cluster}.publish()
	if err != nil {
		return err
	}
	return s.start(ctx, isNew)
}

// start starts the nodes of a new cluster, or says how. It converges a cluster that runs.
func (s *Setup) start(ctx context.Context, isNew bool) error {
	if err := s.hosts.FindNodeDirs(); err != nil {
		return err
	}
	if err := errors.Join(os.MkdirAll(s.dir, 0o700), s.hosts.UnsealKeys()); err != nil {
		return err
	}
	if plan := s.hosts.Driver.PlanStart(s.hosts.Unstarted()); plan.Apply != nil {
		if err := s.hosts.CheckUnlistedDirs(); err != nil {
			return err
		}
		s.hosts.PrintRedirectURI() // first, so that it can be registered before anything is installed
		if err := s.confirm(plan.Changes...); err != nil {
			return err
		}
		if err := plan.Apply(ctx); err != nil {
			return err
		}
	} else if isNew {
		_, err := s.hosts.ExplainFirstStart()
		return err
	}
	if err := s.reach(ctx); err != nil {
		return err
	}
	if err := (upgrade{s.cluster}).reachServedLevel(ctx); err != nil {
		return err
	}
	if err := s.checkArchiveRemoval(); err != nil {
		return err
	}
	s.noteBackupsRemoval()
	s.warnOfMailRemoval()
	active, _ := featureLevels(s.hosts.Probes)
	neededFile := s.recovery.HasKeys() && (tenant.StoredSummary(s.File) == nil || active < level.LoginSetup)
	err := s.withTurn(ctx, s.converge)
	if err == nil && neededFile {
		login{s.cluster}.announce()
	}
	// A run that ends early, as when nobody confirms, has no report that would name these hosts.
	if drained := s.hosts.Drained(); len(drained) > 0 && err != nil && !errors.Is(err, hosts.ErrDown) && ctx.Err() == nil {
		return fmt.Errorf("%w; %w: %s is drained", err, hosts.ErrDown, strings.Join(drained, ", "))
	}
	return err
}

// withTurn keeps other runs out from the first change of step to its end.
func (s *Setup) withTurn(ctx context.Context, step func(context.Context) error) error {
	s.turn = &tenant.Turn{File: s.File, Recovery: &s.recovery.Data, Overwrite: s.Overwrite, Unlock: s.Unlock}
	s.turn.Connect = func(ctx context.Context, do func(*creto.Client) error) error {
		return s.atLeader(ctx, "a leader", func(l *leaderConn) error { return do(l.client) })
	}
	s.beforeChange = func() error { return s.turn.Begin(ctx) }
	err := step(ctx)
	if endErr := s.turn.End(ctx, err != nil); err == nil {
		return endErr
	} else if endErr != nil {
		s.Log("warning: %v. Another workstation needs --unlock for the next two hours.", endErr)
	}
	return err
}

// reach returns nil once a node answers. If none does, it starts them, or says how.
func (s *Setup) reach(ctx context.Context) error {
	s.hosts.Driver.Connect(ctx)
	s.loadFingerprints()
	if slices.ContainsFunc(s.hosts.Probes, hosts.Probe.Answered) {
		return nil
	}
	if _, runs := s.hosts.FindLeader(ctx, s.hosts.Probes); runs { // every host is new
		return nil
	}
	if !s.recovery.HasKeys() {
		s.hosts.ExplainSilence()
		return fmt.Errorf("%w; %s answers, so open port 7401 of the hosts to this machine", hosts.ErrNotRunning, s.File.URL)
	}
	if err := cmp.Or(s.hosts.CheckMoved(), s.hosts.CheckUnlistedDirs()); err != nil {
		return err
	}
	if slices.ContainsFunc(s.hosts.Probes, hosts.Probe.HasOtherCA) && len(s.hosts.Unstarted()) == 0 {
		return fmt.Errorf("%w; the hosts use another CA than %s, so use the file from the last rotation or restore", hosts.ErrNotRunning, s.recovery.Path)
	}
	s.hosts.ExplainSilence()
	if len(s.File.Hosts) == 1 && s.Replace == s.File.Hosts[0] {
		return fmt.Errorf("%w; --replace copies the data from another host; with one host, %s", hosts.ErrNotRunning, hosts.RestoreHint)
	}
	if len(s.File.Hosts) == 1 && hosts.Exists(s.hosts.TrustFile()) {
		s.Log("If the host or its data is lost, %s.", hosts.RestoreHint)
	}
	if err := s.updateHosts(ctx); err != nil {
		return err
	}
	if !slices.ContainsFunc(s.hosts.Probes, hosts.Probe.Answered) {
		return s.hosts.Driver.ExplainStopped()
	}
	return nil
}

func (s *Setup) loadFingerprints() {
	if state, err := tenant.LoadState(s.File, s.recovery.Tenant); err == nil { // the tenant's plan reports an error
		s.hosts.Known = state.NodeSettings
	}
}
