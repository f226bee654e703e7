package server

import (
	"context"
	"crypto/rand"
	"crypto/x509"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/status"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/authz/roles"
	"github.com/creto-systems/creto/nhi/registry"
	"github.com/creto-systems/creto/nhi/spiffe"
	"github.com/creto-systems/creto/ops/certs"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// peerTrustTimeout is how long a node waits for the certificate state of a peer.
const peerTrustTimeout = 3 * time.Second

type certificateService struct {
	cretov1.UnsafeCertificateServiceServer
	s *Server
}

func errWorkloadCA() error {
	return &Error{
		Kind: KindConflict, Message: "this cluster's certificates come from a SPIFFE Workload API",
		Hint: "manage the CA in the service that provides it",
	}
}

// GetCAStatus reports the certificate state of the members.
func (c *certificateService) GetCAStatus(ctx context.Context, _ *cretov1.GetCAStatusRequest) (*cretov1.GetCAStatusResponse, error) {
	s := c.s
	if s.certs == nil {
		return nil, errWorkloadCA()
	}
	all, err := c.memberTrust(ctx, !s.isNode(ctx))
	if err != nil {
		return nil, err
	}
	return &cretov1.GetCAStatusResponse{
		NodeId: s.identity.ID.String(), LedgerId: s.identity.LedgerID[:], Bundle: s.source.Bundle().PEM(), Members: all,
	}, nil
}

func (c *certificateService) ownTrust() *cretov1.MemberTrust {
	own := c.s.certs.Trust()
	own.NodeId = c.s.identity.ID.String()
	return own
}

// memberTrust returns the state of this node and of the sandbox nodes, and with askPeers that of the
// other voters.
func (c *certificateService) memberTrust(ctx context.Context, askPeers bool) ([]*cretov1.MemberTrust, error) {
	s := c.s
	registered, err := members(s.ledger)
	if err != nil {
		return nil, err
	}
	registered = slices.DeleteFunc(registered, func(m ledger.Member) bool {
		return m.State == ledger.MemberRemoved || m.ID == s.identity.ID || m.Role == registry.RoleVoter && !askPeers
	})
	all := make([]*cretov1.MemberTrust, len(registered))
	var calls sync.WaitGroup
	for i, m := range registered {
		if m.Role == registry.RoleVoter {
			calls.Go(func() { all[i] = c.peerTrust(ctx, m.ID) })
		}
	}
	calls.Wait()
	for i, m := range registered {
		if m.Role != registry.RoleVoter {
			all[i] = s.sandboxTrust.Get(m.ID.String(), time.Now())
		}
	}
	return append([]*cretov1.MemberTrust{c.ownTrust()}, all...), nil
}

// peerTrust asks a voter for its state, and keeps the reports that it has from sandbox nodes.
func (c *certificateService) peerTrust(ctx context.Context, id nhi.ID) *cretov1.MemberTrust {
	ctx, cancel := context.WithTimeout(ctx, peerTrustTimeout)
	defer cancel()
	var resp *cretov1.GetCAStatusResponse
	if cc, err := c.s.conns.to(id); err == nil { // without an answer, the peer is unreachable
		resp, _ = cretov1.NewCertificateServiceClient(cc).GetCAStatus(ctx, &cretov1.GetCAStatusRequest{}, grpc.WaitForReady(true))
	}
	peer := &cretov1.MemberTrust{NodeId: id.String(), Problem: "is unreachable"}
	for _, m := range resp.GetMembers() {
		if m.GetSandbox() {
			c.s.sandboxTrust.Add(m)
		} else if m.GetNodeId() == id.String() {
			peer = m
		}
	}
	return peer
}

// ReportTrust records the state of a sandbox node.
func (c *certificateService) ReportTrust(ctx context.Context, req *cretov1.ReportTrustRequest) (*cretov1.ReportTrustResponse, error) {
	s := c.s
	if s.certs == nil {
		return nil, errWorkloadCA()
	}
	report := certs.Describe(connOf(ctx).State.PeerCertificates[0], s.source.Bundle())
	report.NodeId, report.Sandbox = callerOf(ctx).principal.ID.String(), true
	report.Roots, report.ReportedNs = req.GetRoots(), time.Now().UnixNano()
	s.sandboxTrust.Add(report)
	return &cretov1.ReportTrustResponse{Node: c.ownTrust()}, nil
}

// signedRequest verifies an admin's signature against the latest state.
func (c *certificateService) signedRequest(ctx context.Context, m *cretov1.Envelope) (*certs.Request, error) {
	s := c.s
	if err := s.barrier(ctx); err != nil {
		return nil, err
	}
	if s.certs == nil {
		return nil, errWorkloadCA()
	}
	if len(m.GetKeyId()) != len(nhi.KeyID{}) {
		return nil, refuse(KindInvalid, "the request has no signature")
	}
	snap, err := s.ledger.Read()
	if err != nil {
		return nil, err
	}
	defer snap.Close()
	system, err := snap.Tenant(nhi.ID{})
	if err != nil {
		return nil, err
	}
	minSuite, err := snap.MinSuite(registry.ClassEvent)
	if err != nil {
		return nil, err
	}
	var request *certs.Request
	err = ledger.Guard(func() error {
		v, err := snap.View(system)
		if err != nil {
			return err
		}
		signer, err := registry.ResolveSigner(ledger.RegistryView(v), nhi.KeyID(m.GetKeyId()), v.NextIndex())
		if err == nil && signer.Key.Suite < minSuite {
			err = fmt.Errorf("signature suite %s is retired", signer.Key.Suite)
		}
		if err == nil {
			request, err = certs.VerifyRequest(m, signer, s.identity.LedgerID, time.Now())
		}
		if err != nil {
			return &Error{Kind: KindDenied, Message: "the request's signature is not accepted: " + err.Error(), Hint: "sign with an admin key of this cluster"}
		}
		return nil
	})
	return request, err
}

// caChange is a verified step of a CA replacement.
type caChange struct {
	step certs.Step
	root *x509.Certificate
}

func (c *certificateService) verifyChange(ctx context.Context, m *cretov1.Envelope) (caChange, error) {
	e, err := c.signedRequest(ctx, m)
	if err != nil {
		return caChange{}, err
	}
	if !c.s.adminRoles(e.Admin).Has(roles.Operator) {
		return caChange{}, refuse(KindDenied, "admin %s does not have the operator role", e.Admin)
	}
	step := certs.Step(e.Kind)
	if step != certs.Add && step.Previous() == "" {
		return caChange{}, refuse(KindInvalid, "%q is not a step of a CA replacement", e.Kind)
	}
	bundle, err := spiffe.ParseBundle(c.s.identity.Genesis.TrustDomain, e.Body)
	if err != nil {
		return caChange{}, refuse(KindInvalid, "the new CA is not valid for this cluster: %v", err)
	}
	roots, now := bundle.Roots(), time.Now()
	if len(roots) != 1 || now.Before(roots[0].NotBefore) || now.After(roots[0].NotAfter) {
		return caChange{}, refuse(KindInvalid, "the new CA must be one certificate that is valid now")
	}
	return caChange{step, roots[0]}, nil
}

// ChangeCA checks that a step is safe, logs it, and applies it on every voter that answers.
func (c *certificateService) ChangeCA(ctx context.Context, req *cretov1.ChangeCARequest) (*cretov1.ChangeCAResponse, error) {
	s := c.s
	change, err := c.verifyChange(ctx, req.GetEnvelope())
	if err != nil {
		return nil, err
	}
	all, err := c.memberTrust(ctx, true)
	if err != nil {
		return nil, err
	}
	if err := checkChange(ctx, change, req, all); err != nil {
		return nil, err
	}
	// The leaf names the step and the root. Its request hash leaves out the private key.
	method := fmt.Sprintf("%s/%s/%s", cretov1.CertificateService_ChangeCA_FullMethodName, change.step, certs.Fingerprint(change.root))
	if err := s.recordAct(ctx, callerOf(ctx), method, &cretov1.ChangeCARequest{Envelope: req.GetEnvelope(), Force: req.GetForce()}); err != nil {
		return nil, err
	}
	// Nodes with the CA go first, because the others renew through them.
	slices.SortStableFunc(all, func(a, b *cretov1.MemberTrust) int { return len(b.GetCa()) - len(a.GetCa()) })
	resp := new(cretov1.ChangeCAResponse)
	for _, m := range all {
		if m.GetSandbox() || m.GetProblem() != "" {
			continue
		}
		if err := c.applyOn(ctx, m, change, req); err != nil {
			resp.Failed = append(resp.Failed, &cretov1.MemberTrust{NodeId: m.GetNodeId(), Problem: status.Convert(err).Message()})
		}
	}
	return resp, nil
}

// checkChange refuses a step that would disconnect a member or the caller.
func checkChange(ctx context.Context, change caChange, req *cretov1.ChangeCARequest, all []*cretov1.MemberTrust) error {
	previous := change.step.Previous()
	if previous == "" {
		return nil
	}
	root := certs.Fingerprint(change.root)
	if pending := previous.Pending(all, root, req.GetForce()); len(pending) > 0 {
		hint := fmt.Sprintf("run `creto cluster ca %s` until every node has completed it", certs.Next(all, root).Command())
		if len(previous.Pending(all, root, true)) == 0 {
			hint = "start, upgrade or remove these nodes; or pass --force, and later run `creto cluster renew DIR --ca-dir NEW --replace-ca` on each"
		}
		return &Error{Kind: KindConflict, Message: "nothing was changed: " + strings.Join(pending, "; "), Hint: hint}
	}
	if conn := connOf(ctx); change.step == certs.Retire && conn != nil && !certs.SignedBy(conn.State.PeerCertificates[0], change.root) {
		return &Error{
			Kind: KindConflict, Message: "nothing was changed: your own certificate is from the old CA",
			Hint: "renew it with `creto cluster renew DIR`",
		}
	}
	if change.step == certs.Activate && slices.ContainsFunc(all, func(m *cretov1.MemberTrust) bool { return m.GetCa() != "" }) {
		if _, err := spiffe.ParseCA(certs.EncodePEM(change.root), req.GetCaKey(), rand.Reader); err != nil {
			return &Error{
				Kind: KindConflict, Message: "nothing was changed: the request does not have the new CA's key", Cause: err,
				Hint: "pass --addr of a node that holds the CA; see `creto cluster ca status`",
			}
		}
	}
	return nil
}

func (c *certificateService) applyOn(ctx context.Context, m *cretov1.MemberTrust, change caChange, req *cretov1.ChangeCARequest) error {
	id, err := nhi.ParseID(m.GetNodeId())
	if err != nil {
		return err
	}
	if id == c.s.identity.ID {
		return c.apply(ctx, change, req.GetCaKey())
	}
	forward := &cretov1.ApplyCAChangeRequest{Envelope: req.GetEnvelope()}
	if change.step == certs.Activate && m.GetCa() != "" {
		forward.CaKey = req.GetCaKey()
	}
	cc, err := c.s.conns.to(id)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	_, err = cretov1.NewCertificateServiceClient(cc).ApplyCAChange(ctx, forward, grpc.WaitForReady(true))
	return err
}

// ApplyCAChange applies a step that another voter has checked and logged.
func (c *certificateService) ApplyCAChange(ctx context.Context, req *cretov1.ApplyCAChangeRequest) (*cretov1.ApplyCAChangeResponse, error) {
	change, err := c.verifyChange(ctx, req.GetEnvelope())
	if err == nil {
		err = c.apply(ctx, change, req.GetCaKey())
	}
	if err != nil {
		return nil, err
	}
	return &cretov1.ApplyCAChangeResponse{}, nil
}

func (c *certificateService) apply(ctx context.Context, change caChange, key []byte) error {
	if err := c.s.certs.Apply(change.step, change.root, key); err != nil {
		return refuse(KindConflict, "%v", err)
	}
	c.s.log.InfoContext(ctx, "CA replacement step applied", "step", change.step.Command(), "root", certs.Fingerprint(change.root))
	return nil
}

// RenewAdmin issues a certificate with the same lifetime to an admin who also proves to have the
// admin key.
func (c *certificateService) RenewAdmin(ctx context.Context, req *cretov1.RenewAdminRequest) (*cretov1.RenewAdminResponse, error) {
	s, caller := c.s, callerOf(ctx)
	e, err := c.signedRequest(ctx, req.GetEnvelope())
	if err != nil {
		return nil, err
	}
	if e.Kind != certs.KindRenew || !caller.system(spiffe.RoleAdmin) || e.Admin != caller.principal.ID {
		return nil, refuse(KindDenied, "the certificate and the signing key must belong to the same admin")
	}
	ca := s.certs.CA()
	if ca == nil {
		return nil, errNoCA()
	}
	key, err := spiffe.ParseCSR(e.Body)
	if err != nil {
		return nil, &Error{Kind: KindInvalid, Message: "certificate request is malformed", Cause: err}
	}
	if err := s.recordAct(ctx, caller, cretov1.CertificateService_RenewAdmin_FullMethodName, req); err != nil {
		return nil, err
	}
	ttl := certs.Lifetime(connOf(ctx).State.PeerCertificates[0])
	cert, err := ca.IssueSVID(spiffe.Order{PublicKey: key, Principal: caller.principal, TTL: ttl}, time.Now())
	if err != nil {
		return nil, &Error{Kind: KindInvalid, Message: "no certificate can be issued for this request", Cause: err}
	}
	return &cretov1.RenewAdminResponse{Certificate: cert.Raw, Bundle: s.source.Bundle().PEM()}, nil
}
