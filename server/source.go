package server

import (
	"cmp"
	"context"
	"crypto/tls"
	"fmt"
	"time"

	"github.com/creto-systems/creto/nhi/spiffe"
	"github.com/creto-systems/creto/ops/certs"
	"github.com/creto-systems/creto/server/datadir"
)

// workloadWait is how long a node that starts waits for its SVID from a Workload API.
const workloadWait = time.Minute

// openSource gets the node's SVID and the trust bundle: from a Workload API if one is configured, otherwise from files. Certificates
// live by the machine's time, also where the ledger's clock is moved by hand.
func (s *Server) openSource() (err error) {
	td := s.identity.Genesis.TrustDomain
	if s.cfg.SPIFFE.EndpointSocket == "" {
		return s.openSVIDFiles()
	}
	own := spiffe.SystemPrincipal(td, spiffe.RoleNode, s.identity.ID)
	s.workload = &spiffe.Workload{
		Addr: s.cfg.SPIFFE.EndpointSocket, TrustDomain: td, Now: time.Now, Want: func(p spiffe.Principal) bool { return p == own },
		Told: func(err error) {
			switch {
			case err != nil:
				s.log.Warn("no SVID was taken from the Workload API", "err", err)
			case s.source != nil:
				s.log.Info("SVID taken from the Workload API", "expires", s.source.SVID().Certificate().NotAfter)
			}
		},
	}
	ctx, cancel := context.WithTimeout(context.Background(), workloadWait)
	defer cancel()
	s.source, err = s.workload.Open(ctx)
	return err
}

func (s *Server) openSVIDFiles() (err error) {
	if err := datadir.CheckTTL("certificates.ttl", s.cfg.Certificates.TTL, s.identity.Genesis.Test); err != nil {
		return err
	}
	c := certs.Config{
		TrustDomain: s.identity.Genesis.TrustDomain, Files: datadir.SVIDFiles(s.cfg.Path(datadir.SVIDDir)),
		TTL: cmp.Or(s.cfg.Certificates.TTL, spiffe.MaxTTL),
	}
	if s.cfg.CADir != "" {
		c.CADir = s.cfg.Path(s.cfg.CADir)
	}
	if s.certs, err = certs.Open(c); err != nil {
		return err
	}
	s.source = s.certs.Source()
	return nil
}

func (s *Server) openAPICertificate() (err error) {
	c := s.cfg.APITLS
	if c.Cert == "" {
		return nil
	}
	if s.apiCert, err = certs.OpenKeyPair(s.cfg.Path(c.Cert), s.cfg.Path(c.Key)); err != nil {
		return fmt.Errorf("api_tls: %w", err)
	}
	if expires := s.apiCert.Leaf().NotAfter; time.Now().After(expires) {
		s.log.Error("the api_tls certificate has expired; replace the file", "file", s.cfg.Path(c.Cert), "expired", expires)
	}
	return nil
}

func (s *Server) watchAPICertificate(ctx context.Context) error {
	if s.apiCert == nil {
		return nil
	}
	return s.apiCert.Watch(ctx, func(err error) {
		if expires := s.apiCert.Leaf().NotAfter; err != nil {
			s.log.Warn("api_tls was not reloaded; the previous certificate stays in use", "err", err, "expires", expires)
		} else {
			s.log.Info("api_tls reloaded", "expires", expires)
		}
	})
}

// apiTLS returns the TLS configuration of the HTTP API.
func (s *Server) apiTLS() *tls.Config {
	c := spiffe.ServerOnlyTLS(s.source)
	if s.apiCert != nil {
		c = s.apiCert.TLS()
	}
	if s.cfg.APIMinTLS == datadir.TLS12 {
		certs.AllowTLS12(c)
	} else {
		certs.WarnOfTLS12(c, s.log, "api_min_tls")
	}
	return httpTLS(c)
}
