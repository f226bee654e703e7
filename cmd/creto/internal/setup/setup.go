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
	if s.recovery, err = ReadRecovery(s.recoveryPath, s.passphrase); err != nil {
		return err
	}
	return s.loadKeys()
}

func (s *Setup) loadKeys() (err error) {
	if s.ca, err = spiffe.ParseCA(s.recovery.CACert, s.recovery.CAKey, rand.Reader); err != nil {
		return err
	}
	admin := s.recovery.Admins[0]
	svid, err1 := s.ca.NewSVID(spiffe.Order{Principal: s.principal(admin), TTL: time.Hour}, time.Now())
	bundle, err2 := s.ca.Bundle()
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
	return s.withRelease(func() error { return s.run(ctx) })
}

func (s *Setup) run(ctx context.Context) error {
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
	if exists(s.recoveryPath) {
		err = s.open()
	} else {
		err = s.found(ctx)
	}
	if err != nil {
		return err
	}
	isNew, err := s.publish()
	if err != nil {
		return err
	}
	if err := s.findNodeDirs(); err != nil {
		return err
	}
	if isNew {
		_, err := s.refreshNodeDirs() // the file may have changed since an interrupted run
		s.explainStart()
		return err
	}
	if err := os.MkdirAll(s.dir, 0o700); err != nil {
		return err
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
	s.explainSilence(probes)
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
	return cmp.Or(s.writeUpdates(unsure, "If a host got its node before you edited the file, run this instead:"), ErrNotRunning)
}
