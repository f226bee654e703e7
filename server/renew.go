package server

import (
	"bytes"
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	crand "crypto/rand"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"

	"github.com/creto-systems/creto/internal/outproxy"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/registry"
	"github.com/creto-systems/creto/nhi/spiffe"
	"github.com/creto-systems/creto/ops/certs"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	"github.com/creto-systems/creto/server/datadir"
)

// Renew gives a member the SVID that follows its current one: of the same principal, for the same names and addresses, and for
// a new key. What the request says besides the key is ignored.
func (c *clusterService) Renew(ctx context.Context, req *cretov1.RenewRequest) (*cretov1.RenewResponse, error) {
	s, conn := c.s, connOf(ctx)
	if s.certs.CA() == nil {
		return nil, errNoCA()
	}
	if conn == nil || len(conn.State.PeerCertificates) == 0 {
		return nil, refuse(KindDenied, "only the holder of an SVID can renew it")
	}
	key, err := spiffe.ParseCSR(req.GetCsr())
	if err != nil {
		return nil, &Error{Kind: KindInvalid, Message: "certificate request is malformed", Cause: err}
	}
	// The connection was let in by what this node had applied; a member may have been removed since, and an SVID lasts.
	if err := s.barrier(ctx); err != nil {
		return nil, err
	}
	p := callerOf(ctx).principal
	if !s.isMember(p.ID, registry.RoleVoter) && !s.isMember(p.ID, registry.RoleSandbox) {
		return nil, refuse(KindDenied, "%s is not a member", p)
	}
	if err := s.recordAct(ctx, callerOf(ctx), cretov1.ClusterService_Renew_FullMethodName, req); err != nil {
		return nil, err
	}
	old := conn.State.PeerCertificates[0]
	cert, err := s.certs.Issue(spiffe.Order{PublicKey: key, Principal: p, DNSNames: old.DNSNames, IPs: old.IPAddresses})
	if err != nil {
		return nil, &Error{Kind: KindInvalid, Message: "no certificate can be issued for this request", Cause: err}
	}
	s.log.InfoContext(ctx, "SVID issued", "for", p.String(), "serial", cert.SerialNumber.Text(16), "expires", cert.NotAfter)
	return &cretov1.RenewResponse{SvidChain: certs.EncodePEM(cert), Bundle: s.source.Bundle().PEM()}, nil
}

func errNoCA() error {
	return &Error{Kind: KindUnavailable, Message: "this node does not have the cluster's CA", Hint: "use the node that has the CA in its ca_dir"}
}

// tlsRequest makes a key for TLS and the certificate request for it.
func tlsRequest(random io.Reader) (key *ecdsa.PrivateKey, csr []byte, err error) {
	if key, err = ecdsa.GenerateKey(elliptic.P256(), random); err != nil {
		return nil, nil, fmt.Errorf("generate TLS key: %w", err)
	}
	if csr, err = x509.CreateCertificateRequest(random, &x509.CertificateRequest{}, key); err != nil {
		return nil, nil, fmt.Errorf("make certificate request: %w", err)
	}
	return key, csr, nil
}

// answeredSVID reads the chain and the bundle that a node has answered a request for this key with.
func answeredSVID(trustDomain string, key *ecdsa.PrivateKey, chain, roots []byte) (*spiffe.SVID, *spiffe.Bundle, error) {
	der, err := x509.MarshalPKCS8PrivateKey(key)
	if err != nil {
		return nil, nil, fmt.Errorf("encode TLS key: %w", err)
	}
	svid, err := spiffe.ParseSVID(chain, pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: der}))
	if err != nil {
		return nil, nil, err
	}
	bundle, err := spiffe.ParseBundle(trustDomain, roots)
	if err != nil {
		return nil, nil, err
	}
	return svid, bundle, nil
}

// askSVID asks the nodes at these gRPC addresses, in turn, for the SVID that follows the source's. Only one that has the
// cluster's CA gives one.
func askSVID(ctx context.Context, source *spiffe.Source, addresses []string) (*spiffe.SVID, *spiffe.Bundle, error) {
	td := source.Bundle().TrustDomain()
	var errs []error
	for _, a := range addresses {
		svid, bundle, err := askSVIDAt(ctx, source, td, a)
		if err == nil {
			return svid, bundle, nil
		}
		errs = append(errs, fmt.Errorf("%s: %w", a, err))
	}
	if len(errs) == 0 {
		errs = append(errs, errors.New("no address of a node is known"))
	}
	return nil, nil, fmt.Errorf("renew SVID: %w", errors.Join(errs...))
}

// askSVIDAt asks one node, on a connection of its own: whom it shows is the SVID of this moment.
func askSVIDAt(ctx context.Context, source *spiffe.Source, td, address string) (*spiffe.SVID, *spiffe.Bundle, error) {
	cc, err := dialNode(source, address)
	if err != nil {
		return nil, nil, err
	}
	defer cc.Close()
	key, csr, err := tlsRequest(crand.Reader)
	if err != nil {
		return nil, nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	resp, err := cretov1.NewClusterServiceClient(cc).Renew(ctx, &cretov1.RenewRequest{Csr: csr})
	if err != nil {
		return nil, nil, err
	}
	return answeredSVID(td, key, resp.GetSvidChain(), resp.GetBundle())
}

// dialNode returns a new connection, which presents the source's current SVID.
func dialNode(source *spiffe.Source, address string) (*grpc.ClientConn, error) {
	creds := credentials.NewTLS(spiffe.ClientTLS(source, spiffe.AllowRoles(source.Bundle().TrustDomain(), spiffe.RoleNode)))
	route := grpc.WithNoProxy()
	if source.SVID().Principal().Role == spiffe.RoleSandbox { // a client, which can be in another network
		route = outproxy.ExplainCalls()
	}
	return grpc.NewClient("passthrough:///"+address, grpc.WithTransportCredentials(creds), route)
}

// KeepSVID keeps the SVID of a directory that JoinCluster has made valid until ctx ends: it asks the nodes at these addresses
// for the next one at half of its life, and takes up files that somebody else has renewed. told hears of every SVID (nil) and
// every failure. A sandbox node also follows a replacement of the CA.
func KeepSVID(ctx context.Context, source *spiffe.Source, files spiffe.Files, addresses func() []string, told func(error)) error {
	keeper := certs.NewKeeper(source, files)
	g, ctx := errgroup.WithContext(ctx)
	g.Go(func() error { return runKeeper(ctx, keeper, files, addresses, told) })
	if source.SVID().Principal().Role == spiffe.RoleSandbox {
		g.Go(func() error { return followCA(ctx, keeper, addresses) })
	}
	return g.Wait()
}

// runKeeper runs a keeper and adds the manual fix to the errors that it reports.
func runKeeper(ctx context.Context, k *certs.Keeper, files spiffe.Files, addresses func() []string, report func(error)) error {
	ask := func(ctx context.Context) (*spiffe.SVID, *spiffe.Bundle, error) {
		if err := k.Source().SVID().CheckExpiry(files.Cert, time.Now()); err != nil {
			return nil, nil, err
		}
		return askSVID(ctx, k.Source(), addresses())
	}
	return k.Run(ctx, ask, func(err error) {
		if err != nil && !errors.Is(err, certs.ErrCAExpired) {
			err = fmt.Errorf("%w; to renew it manually, run `creto cluster renew %s --ca-dir CA`", err, filepath.Dir(files.Cert))
		}
		report(err)
	})
}

// followCA reports a sandbox node's roots to the voters, and renews its SVID when theirs differ. New
// roots thus arrive only with a certificate from a CA that the node already trusts.
func followCA(ctx context.Context, k *certs.Keeper, addresses func() []string) error {
	tick := time.NewTicker(certs.ReportInterval)
	defer tick.Stop()
	for {
		own, targets := k.Trust(), addresses()
		voters := make([]*cretov1.MemberTrust, len(targets))
		var calls sync.WaitGroup
		for i, address := range targets {
			calls.Go(func() { voters[i] = reportTrust(ctx, k.Source(), address, own.GetRoots()) })
		}
		calls.Wait()
		// A renewal may have finished during the calls.
		if certs.Outdated(k.Trust(), voters) {
			k.RenewNow()
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-tick.C:
		}
	}
}

// reportTrust returns the voter's state, or nil if the voter is down.
func reportTrust(ctx context.Context, source *spiffe.Source, address string, roots []string) *cretov1.MemberTrust {
	cc, err := dialNode(source, address)
	if err != nil {
		return nil
	}
	defer cc.Close()
	ctx, cancel := context.WithTimeout(ctx, certs.ReportInterval)
	defer cancel()
	resp, _ := cretov1.NewCertificateServiceClient(cc).ReportTrust(ctx, &cretov1.ReportTrustRequest{Roots: roots})
	return resp.GetNode()
}

// renewal keeps the node's SVID valid: by the CA where this node has it, otherwise by the node that has it.
func (s *Server) renewal(ctx context.Context) error {
	if s.workload != nil {
		return s.workload.Run(ctx, s.source)
	}
	return runKeeper(ctx, s.certs, datadir.SVIDFiles(s.cfg.Path(datadir.SVIDDir)), s.otherAddresses, func(err error) {
		if expires := s.source.SVID().Certificate().NotAfter; err != nil {
			s.log.Warn("SVID was not renewed", "err", err, "expires", expires)
		} else {
			s.log.Info("SVID renewed", "expires", expires)
		}
	})
}

// otherAddresses are the gRPC addresses of the other nodes, in the order of their ids.
func (s *Server) otherAddresses() []string {
	known := s.book.known()
	ids := make([]nhi.ID, 0, len(known))
	for id := range known {
		if id != s.identity.ID && known[id] != "" {
			ids = append(ids, id)
		}
	}
	slices.SortFunc(ids, func(a, b nhi.ID) int { return bytes.Compare(a[:], b[:]) })
	out := make([]string, len(ids))
	for i, id := range ids {
		out[i] = known[id]
	}
	return out
}
