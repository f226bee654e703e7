package setup

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/creto-systems/creto/internal/lib/passphrase"
	"github.com/creto-systems/creto/internal/pricebook/litellm"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/keyfile"
	"github.com/creto-systems/creto/nhi/spiffe"
)

// Config connects a Setup to its user.
type Config struct {
	File *File
	// Replace is an entry of File.Hosts that has lost its node's directory, and gets a new node.
	Replace string
	// SSH makes setup change the hosts itself, instead of printing the commands.
	SSH bool
	// Package is a deb or rpm file for the hosts. It needs SSH.
	Package string
	// Finalize raises the feature level, and Rotate replaces the recovery file's keys.
	Finalize, Rotate bool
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
	// Quote quotes a word for the shell.
	Quote func(string) string
}

// Setup is one run. Later runs do not need the directories that it writes, so they can be deleted
// once the hosts have them.
type Setup struct {
	Config
	dir, recoveryPath string
	dirs              nodeDirs
	release           release
	pkg               *hostPackage // nil without Package

	passphrase string
	recovery   *Recovery
	ca         *spiffe.CA
	source     *spiffe.Source // the first admin's certificate, which exists only in memory
	adminKey   *nhi.PrivateKey
	prices     []byte
	limits     []byte // prices, if they are a list with model limits
}

// New returns a Setup that writes beside the description.
func New(c Config) *Setup {
	return &Setup{Config: c, dir: filepath.Join(filepath.Dir(c.File.Path), "cluster"), recoveryPath: RecoveryPath(c.File.Path)}
}

func (s *Setup) settings(i int) (settings, error) {
	return nodeSettings(s.File, s.recovery, i, s.limits)
}

func (s *Setup) loadPrices(ctx context.Context) (err error) {
	if s.File.Prices == "" {
		return nil
	}
	if s.prices, err = s.Read(ctx, s.File.Prices, litellm.MaxSize); err != nil {
		return fmt.Errorf("%s: prices: %w", s.File.Path, err)
	}
	if limits, _ := litellm.ModelLimits(s.prices, ""); len(limits) > 0 { // a gateway refuses a list without any
		s.limits = s.prices
	}
	return nil
}

// open decrypts the recovery file.
func (s *Setup) open() (err error) {
	if !exists(s.recoveryPath) {
		return fmt.Errorf("%s does not exist; put your stored copy there", s.recoveryPath)
	}
	if s.passphrase, err = s.Passphrase("passphrase of "+s.recoveryPath, false); err != nil {
		return err
	}
	if s.recovery, err = ReadRecovery(s.recoveryPath, s.passphrase); errors.Is(err, passphrase.ErrWrong) {
		return fmt.Errorf("%w; after --rotate, use the new one; if it is lost, see docs/runbooks/lost-passphrase.md", err)
	} else if err != nil {
		return err
	}
	return s.loadKeys()
}

func (s *Setup) loadKeys() (err error) {
	cert, key := s.recovery.issuer()
	if s.ca, err = spiffe.ParseCA(cert, key, rand.Reader); err != nil {
		return err
	}
	admin := s.recovery.Admins[0]
	svid, err1 := s.ca.NewSVID(spiffe.Order{Principal: s.principal(admin), TTL: spiffe.DefaultTTL}, time.Now())
	bundle, err2 := spiffe.ParseBundle(s.ca.TrustDomain(), s.recovery.trustedCAs())
	s.adminKey, err = admin.Private()
	if err = errors.Join(err, err1, err2); err == nil {
		s.source, err = spiffe.NewSource(time.Now, svid, bundle)
	}
	return err
}

// principal returns the certificate subject of an admin or of the authority.
func (s *Setup) principal(key keyfile.Key) spiffe.Principal {
	if key.Tenant.IsZero() {
		return spiffe.SystemPrincipal(s.ca.TrustDomain(), spiffe.RoleAdmin, key.ID)
	}
	return spiffe.Principal{TrustDomain: s.ca.TrustDomain(), Tenant: key.Tenant, Role: spiffe.RoleService, ID: key.ID}
}

// Run takes the next step toward the description, and says what the user must do after it.
func (s *Setup) Run(ctx context.Context) error {
	return s.withHosts(ctx, func() error { return s.run(ctx) })
}

// withHosts calls a step that can write keys for the hosts.
func (s *Setup) withHosts(ctx context.Context, step func() error) error {
	return s.withRelease(func() error {
		if !s.SSH {
			return step()
		}
		if err := errors.Join(s.checkSSH(), s.loadPackage(ctx)); err != nil {
			return err
		}
		err := step()
		if s.dirs.names == nil { // it has not come as far as the nodes' directories
			return err
		}
		return errors.Join(err, s.sealKeys())
	})
}

func (s *Setup) run(ctx context.Context) error {
	if s.release.name != "" && len(s.File.Sandboxes.Hosts) > 0 {
		return s.File.ErrorAt("sandboxes.hosts", "these hosts cannot reach the servers' pods; remove this key, and run the nodes with the chart's sandbox values")
	}
	if err := s.loadPrices(ctx); err != nil {
		return err
	}
	notes, err := Check(ctx, s.File, s.prices, exists(s.recoveryPath))
	for _, note := range notes {
		s.Log("note: %s", note)
	}
	if err != nil {
		return err
	}
	if exists(s.recoveryPath) || s.Rotate || s.Finalize {
		err = s.open()
	} else {
		err = s.found(ctx)
	}
	if err != nil {
		return err
	}
	if err := s.checkRouting(); err != nil {
		return err
	}
	isNew, err := s.publish()
	if err != nil {
		return err
	}
	if err := s.findNodeDirs(); err != nil {
		return err
	}
	if isNew && !s.SSH {
		_, err := s.refreshNodeDirs() // the file may have changed since an interrupted run
		s.explainStart()
		return err
	}
	return s.reach(ctx)
}

// reach changes the cluster if it runs. Otherwise it starts it, or says how.
func (s *Setup) reach(ctx context.Context) error {
	if err := errors.Join(os.MkdirAll(s.dir, 0o700), s.unsealKeys()); err != nil {
		return err
	}
	if s.SSH {
		if err := s.startFounders(ctx); err != nil {
			return err
		}
	}
	probes, stop := s.probePods(ctx)
	defer stop()
	if slices.ContainsFunc(probes, probe.answered) {
		return s.converge(ctx, probes)
	}
	if _, runs := s.findLeader(ctx, probes); runs { // every host is new
		return s.converge(ctx, probes)
	}
	if err := s.checkUnlistedDirs(); err != nil {
		return err
	}
	unstarted := s.File.hostsWhere(func(i int) bool { return exists(s.nodeDir(i)) })
	if slices.ContainsFunc(probes, probe.hasOtherCA) && (s.SSH || len(unstarted) == 0) {
		return fmt.Errorf("%w; the hosts use another CA than %s, so use the file from the last rotation or restore", ErrNotRunning, s.recoveryPath)
	}
	s.explainSilence(probes)
	if !s.SSH {
		return s.explainStopped(probes)
	}
	if err := s.updateHosts(ctx, probes, new(outcome)); err != nil {
		return err
	}
	if !slices.ContainsFunc(probes, probe.answered) {
		return fmt.Errorf("%w; check that the hosts are up, and that port 7401 is open to this machine", ErrNotRunning)
	}
	return s.converge(ctx, probes)
}

// explainStopped prints how to start a cluster of which no node answers.
func (s *Setup) explainStopped(probes []probe) error {
	edited, err := s.refreshNodeDirs()
	if err != nil {
		return err
	}
	s.explainStart()
	var unsure []int
	for i, n := range s.File.nodes() {
		if !onThisMachine(n) && (edited[i] || !exists(s.nodeDir(i)) || exists(s.updateDir(i))) {
			unsure = append(unsure, i)
		}
	}
	return cmp.Or(s.writeUpdates(unsure, probes, "If a host got its node before you edited the file, run this instead:"), ErrNotRunning)
}
