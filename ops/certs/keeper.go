package certs

import (
	"context"
	"crypto/rand"
	"crypto/x509"
	"errors"
	"fmt"
	mathrand "math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/creto-systems/creto/nhi/spiffe"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// Keeper keeps one member's SVID and trust bundle current, in memory and on disk.
type Keeper struct {
	source *spiffe.Source
	files  spiffe.Files
	caDir  string
	ttl    time.Duration
	ca     atomic.Pointer[spiffe.CA]
	wake   chan struct{}
	writes sync.Mutex // serializes changes to the files
}

// Config describes a voter's certificate files.
type Config struct {
	TrustDomain string
	Files       spiffe.Files
	CADir       string        // empty if the node does not hold the CA
	TTL         time.Duration // of the certificates that this node issues
}

// NewKeeper returns the keeper of a member that does not hold the CA.
func NewKeeper(source *spiffe.Source, files spiffe.Files) *Keeper {
	return &Keeper{source: source, files: files, wake: make(chan struct{}, 1)}
}

// Open reads a voter's files. A node that holds the CA first replaces an SVID that is not valid now.
// Otherwise an expired SVID is a *spiffe.ExpiredError.
func Open(c Config) (_ *Keeper, err error) {
	k := NewKeeper(nil, c.Files)
	k.caDir, k.ttl = c.CADir, c.TTL
	if c.CADir != "" {
		ca, err := spiffe.LoadCA(c.CADir, rand.Reader)
		if err != nil {
			return nil, err
		}
		k.ca.Store(ca)
		if err := k.renewIfInvalid(); err != nil {
			return nil, err
		}
	}
	if k.source, err = spiffe.OpenSource(time.Now, c.TrustDomain, c.Files); err != nil {
		return nil, err
	}
	return k, nil
}

func (k *Keeper) renewIfInvalid() error {
	old, err := spiffe.LoadSVID(k.files)
	if err != nil {
		return err
	}
	if now := time.Now(); now.After(old.Certificate().NotBefore) && now.Before(old.Certificate().NotAfter) {
		return nil
	}
	bundle, err := spiffe.LoadBundle(k.files.Bundle)
	if err != nil {
		return err
	}
	svid, err := k.successor(old, bundle)
	if err == nil {
		err = svid.Save(k.files)
	}
	if err != nil {
		return fmt.Errorf("certificate %s is not valid now and was not renewed: %w", k.files.Cert, err)
	}
	return nil
}

// successor issues this node's next SVID from the CA that it holds.
func (k *Keeper) successor(old *spiffe.SVID, bundle *spiffe.Bundle) (*spiffe.SVID, error) {
	ca := k.CA()
	if err := CheckCA(k.caDir, ca, time.Now()); err != nil {
		return nil, err
	}
	if !bundle.Has(ca.Certificate()) {
		return nil, fmt.Errorf("the CA in %s is not in the trust bundle %s", k.caDir, k.files.Bundle)
	}
	order := spiffe.OrderLike(old, k.ttl)
	order.ShortLived = true // the configuration is already validated
	return ca.NewSVID(order, time.Now())
}

// ErrCAExpired means that a CA can no longer issue certificates.
var ErrCAExpired = errors.New("the CA has expired")

// CheckCA returns ErrCAExpired, with the directory and the time, if the CA has expired.
func CheckCA(dir string, ca *spiffe.CA, now time.Time) error {
	if end := ca.Certificate().NotAfter; now.After(end) {
		return fmt.Errorf("%w: %s was valid until %s", ErrCAExpired, dir, end.Format(time.RFC3339))
	}
	return nil
}

// Source returns the member's SVID and bundle.
func (k *Keeper) Source() *spiffe.Source { return k.source }

// CA returns the CA that the member holds, or nil. A nil Keeper holds none.
func (k *Keeper) CA() *spiffe.CA {
	if k == nil {
		return nil
	}
	return k.ca.Load()
}

// Issue signs another member's certificate with the configured lifetime. The member must hold the CA.
func (k *Keeper) Issue(o spiffe.Order) (*x509.Certificate, error) {
	o.TTL, o.ShortLived = k.ttl, true
	return k.CA().IssueSVID(o, time.Now())
}

// RenewNow makes Run renew the SVID without waiting for half of its lifetime.
func (k *Keeper) RenewNow() {
	select {
	case k.wake <- struct{}{}:
	default:
	}
}

// Run renews the SVID and reloads changed files until ctx ends. Without the CA, it gets the next SVID
// from ask. It reports each failure, and each change with a nil error.
func (k *Keeper) Run(ctx context.Context, ask func(context.Context) (*spiffe.SVID, *spiffe.Bundle, error), report func(error)) error {
	rotator := &spiffe.Rotator{
		Source: k.source, Jitter: mathrand.Float64, Wake: k.wake, Failed: report,
		Issue: func(ctx context.Context) (*spiffe.SVID, *spiffe.Bundle, error) {
			if k.CA() == nil {
				return ask(ctx)
			}
			svid, err := k.successor(k.source.SVID(), k.source.Bundle())
			return svid, nil, err
		},
		Rotated: func(svid *spiffe.SVID) { report(k.save(svid)) },
	}
	g, ctx := errgroup.WithContext(ctx)
	g.Go(func() error { return rotator.Run(ctx) })
	g.Go(func() error {
		return watchFiles(ctx, func() {
			if changed, err := k.reload(); changed || err != nil {
				report(err)
			}
		}, k.files.Cert, k.files.Key, k.files.Bundle)
	})
	return g.Wait()
}

func (k *Keeper) save(svid *spiffe.SVID) error {
	k.writes.Lock()
	defer k.writes.Unlock()
	if err := svid.Save(k.files); err != nil || k.CA() != nil {
		return err
	}
	return k.source.Bundle().Save(k.files.Bundle) // it came with the SVID
}

// reload reads files that an operator changed, including a replaced CA.
func (k *Keeper) reload() (changed bool, err error) {
	k.writes.Lock()
	defer k.writes.Unlock()
	if changed, err = k.source.Reload(); !changed || k.caDir == "" {
		return changed, err
	}
	ca, err := spiffe.LoadCA(k.caDir, rand.Reader)
	if err == nil {
		k.ca.Store(ca)
	}
	return true, err
}

// Trust returns the member's state, without its ID.
func (k *Keeper) Trust() *cretov1.MemberTrust {
	t := Describe(k.source.SVID().Certificate(), k.source.Bundle())
	if ca := k.CA(); ca != nil {
		t.Ca = Fingerprint(ca.Certificate())
	}
	return t
}

// Apply performs one step of a CA replacement on this member. Only Activate on a member that holds
// the CA needs the key. The SVID is renewed in the background.
func (k *Keeper) Apply(step Step, root *x509.Certificate, keyPEM []byte) error {
	k.writes.Lock()
	defer k.writes.Unlock()
	bundle, err := step.Bundle(k.source.Bundle(), root)
	if err != nil {
		return err
	}
	usesRoot := SignedBy(k.source.SVID().Certificate(), root)
	if ca := k.CA(); step == Retire && (!usesRoot || ca != nil && !ca.Certificate().Equal(root)) {
		return errors.New("this node still uses the old CA")
	}
	if err := bundle.Save(k.files.Bundle); err != nil {
		return err
	}
	if err := k.source.SetBundle(bundle); err != nil {
		return err
	}
	if step == Activate && k.CA() != nil {
		ca, err := spiffe.ParseCA(EncodePEM(root), keyPEM, rand.Reader)
		if err == nil {
			err = InstallCA(k.caDir, ca)
		}
		if err != nil {
			return fmt.Errorf("install the new CA in %s: %w", k.caDir, err)
		}
		k.ca.Store(ca)
	}
	if k.CA() != nil {
		_ = bundle.Save(BundleFile(k.caDir)) // only offline commands read it, and it may be read-only
	}
	if step == Activate && !usesRoot {
		k.RenewNow()
	}
	return nil
}
