package server

import (
	"cmp"
	"context"
	"crypto"
	"crypto/ed25519"
	"crypto/rand"
	"crypto/sha256"
	"crypto/x509"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/status"

	"github.com/creto-systems/creto/access/authn/tokentext"
	"github.com/creto-systems/creto/access/suites"
	"github.com/creto-systems/creto/internal/outproxy"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/publish"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/canon"
	"github.com/creto-systems/creto/nhi/registry"
	"github.com/creto-systems/creto/nhi/spiffe"
	"github.com/creto-systems/creto/ops/certs"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	"github.com/creto-systems/creto/server/datadir"
)

// NewJoinToken draws a join token. Its digest goes to the system log by an admin's admin.join_token.add; the token itself
// to the machine that joins, once.
func NewJoinToken(random io.Reader) (token string, digest nhi.Digest, err error) {
	b := make([]byte, 32)
	if _, err := io.ReadFull(random, b); err != nil {
		return "", nhi.Digest{}, fmt.Errorf("draw join token: %w", err)
	}
	token = tokentext.JoinPrefix + hex.EncodeToString(b)
	return token, sha256.Sum256([]byte(token)), nil
}

// svidRoles are the roles that SVIDs of joined nodes name. A sandbox node's is not a voter's: whoever breaks out of a sandbox
// holds an SVID that neither replicates the log, nor reads one, nor serves a join.
var svidRoles = map[registry.Role]spiffe.Role{registry.RoleVoter: spiffe.RoleNode, registry.RoleSandbox: spiffe.RoleSandbox}

var joinRoles = map[string]registry.Role{"voter": registry.RoleVoter, "sandbox": registry.RoleSandbox}

// errJoin is the one refusal of a token that does not admit: unknown, used, expired, or of another role.
func errJoin() error {
	return &Error{Kind: KindDenied, Message: "the join token is not valid for this node", Hint: "a join token is single-use and valid for one role; ask an admin for a new one"}
}

// Join admits a node that knows a token. The token is used up on the log, and the node registered there, before it gets
// anything. As long as the token would live, the same request is answered again: an answer can be lost.
func (c *clusterService) Join(ctx context.Context, req *cretov1.JoinRequest) (*cretov1.JoinResponse, error) {
	s := c.s
	if s.certs.CA() == nil && s.workload == nil {
		return nil, &Error{Kind: KindUnavailable, Message: "this node does not have the cluster's CA", Hint: "join through the node whose ca_dir holds it"}
	}
	token := nhi.Digest(sha256.Sum256([]byte(req.GetToken())))
	role, id := joinRoles[req.GetRole()], nhi.ID(req.GetNodeId())
	// Whoever has no token learns so before any work is done and anything is written.
	known, err := s.joinToken(ctx, token, role)
	if err != nil {
		return nil, err
	}
	key, err := spiffe.ParseCSR(req.GetCsr())
	if err != nil {
		return nil, &Error{Kind: KindInvalid, Message: "certificate request is malformed", Cause: err}
	}
	asked, err := requestDigest(key, id, req.GetPublicKey(), req.GetCosignEd25519(), req.GetCosignMldsa44())
	if err != nil {
		return nil, err
	}
	if !s.admits(known, id, asked) {
		return nil, errJoin()
	}
	// The certificate is made first, because it can fail, and given last. Where nodes have theirs from a Workload API, so will this one.
	var chain []byte
	if s.workload == nil {
		if chain, err = s.joinSVID(req, role, key); err != nil {
			return nil, err
		}
	} else if role != registry.RoleVoter {
		return nil, refuse(KindInvalid, "this cluster's certificates come from a Workload API, which only voters use")
	}
	add := &ledger.NodeAddBody{
		ID: id, Role: role, Suite: suiteOfKey(req.GetPublicKey()), Public: req.GetPublicKey(), Possession: req.GetPossession(),
		Ed: req.GetCosignEd25519(), PQ: req.GetCosignMldsa44(), Token: token,
	}
	if !known.Used { // checked before the token is spent
		policy, err := s.localSuitePolicy()
		if err != nil {
			return nil, err
		}
		if _, err := suites.PolicyOf(policy).ForNewKey(add.Suite); err != nil {
			return nil, &Error{Kind: KindInvalid, Message: err.Error(), Cause: err}
		}
	}
	if _, err := add.Encode(); err != nil {
		return nil, &Error{Kind: KindInvalid, Message: err.Error(), Cause: err}
	}
	if err := registry.CheckPossession(add.Suite, add.Public, s.identity.LedgerID, nhi.ID{}, id, registry.Node, add.Possession); err != nil {
		return nil, &Error{Kind: KindInvalid, Message: "the node's key or its proof of possession is invalid", Cause: err}
	}
	err = s.enrol(ctx, known, asked, add)
	if e, ok := errors.AsType[*Error](err); ok && e.Kind == KindConflict {
		// The same request, whose caller has gone, may still be under way.
		if known, err = s.joinToken(ctx, token, role); err != nil {
			return nil, err
		}
		if known.Redeemer.IsZero() || !s.admits(known, id, asked) {
			return nil, e
		}
		err = s.enrol(ctx, known, asked, add)
	}
	if err != nil {
		return nil, err
	}
	resp := &cretov1.JoinResponse{
		SvidChain: chain, Bundle: s.source.Bundle().PEM(),
		Genesis: s.identity.Raw, Peers: s.peerAddresses(),
	}
	if role == registry.RoleVoter {
		var keys []ed25519.PrivateKey
		if keys, err = s.logKeys.Signing(); err != nil || len(keys) == 0 {
			return nil, cmp.Or(err, publish.ErrNoLogKey)
		}
		resp.LogKey = keys[0].Seed()
		resp.Kek, err = datadir.ReadSecret(s.cfg.Path(datadir.KEKFile), 32)
		// A node whose keys lie elsewhere may have none in this file; then the one that joins is told of them by its operator.
		if err != nil && !(len(s.cfg.KEKs) > 0 && errors.Is(err, os.ErrNotExist)) {
			return nil, err
		}
	}
	if ca := s.certs.CA(); ca != nil && role == registry.RoleVoter && s.cfg.Certificates.ShareCA {
		resp.CertificateTtlNs = int64(s.cfg.Certificates.TTL)
		if resp.CaCert, resp.CaKey, err = ca.PEM(); err != nil {
			return nil, err
		}
	}
	if req.GetGrpcAddr() != "" && role == registry.RoleVoter {
		if err := s.book.learn(id, req.GetGrpcAddr()); err != nil {
			s.log.Warn("address was not kept", "err", err)
		}
	}
	return resp, nil
}

// joinSVID makes the first SVID of a node that joins.
func (s *Server) joinSVID(req *cretov1.JoinRequest, role registry.Role, key crypto.PublicKey) ([]byte, error) {
	order := spiffe.Order{PublicKey: key, Principal: spiffe.SystemPrincipal(s.identity.Genesis.TrustDomain, svidRoles[role], nhi.ID(req.GetNodeId()))}
	order.DNSNames, order.IPs = spiffe.HostsOf(req.GetRaftAddr(), req.GetGrpcAddr())
	cert, err := s.certs.Issue(order)
	if err != nil {
		return nil, &Error{Kind: KindInvalid, Message: "no certificate can be issued for this request", Cause: err}
	}
	return certs.EncodePEM(cert), nil
}

// joinToken finds a token that lives and is for this role.
func (s *Server) joinToken(ctx context.Context, token nhi.Digest, role registry.Role) (known ledger.JoinToken, err error) {
	if err := s.gate.Sync(ctx); err != nil {
		return known, err
	}
	snap, err := s.ledger.Read()
	if err != nil {
		return known, err
	}
	known, err = snap.JoinToken(token)
	if cerr := snap.Close(); cerr != nil {
		return known, cerr
	}
	if errors.Is(err, ledger.ErrNotFound) || err == nil && (known.Role != role || s.now() >= known.Expires) {
		return known, errJoin()
	}
	return known, err
}

// admits says whether a token may be used by this request: it is fresh, or this very request has used it up. Only the node that
// has redeemed a token can register with it.
func (s *Server) admits(known ledger.JoinToken, id nhi.ID, asked nhi.Digest) bool {
	switch {
	case known.Redeemer.IsZero():
		return true
	case known.Request != asked:
		return false
	case known.Used:
		return s.isMember(id, known.Role)
	}
	return known.Redeemer == s.identity.ID
}

// enrol commits what is not yet on the log of a join: that the token is used up, and the node.
func (s *Server) enrol(ctx context.Context, known ledger.JoinToken, asked nhi.Digest, add *ledger.NodeAddBody) error {
	if known.Redeemer.IsZero() {
		if err := s.act(ctx, ledger.KindJoinTokenRedeem, &ledger.JoinRedeemBody{Token: add.Token, Node: add.ID, Request: asked}); err != nil {
			return err
		}
	}
	if known.Used {
		return nil
	}
	return s.act(ctx, ledger.KindNodeAdd, add)
}

// peerAddresses are the nodes that a joining one can reach.
func (s *Server) peerAddresses() []*cretov1.PeerAddress {
	out := []*cretov1.PeerAddress{{NodeId: s.identity.ID.String(), RaftAddr: s.PeerAddr(), GrpcAddr: s.GRPCAddr()}}
	known := s.book.known()
	for _, m := range s.raft.State().Servers {
		id, err := nhi.ParseID(m.ID)
		if err != nil || id == s.identity.ID {
			continue
		}
		out = append(out, &cretov1.PeerAddress{NodeId: m.ID, RaftAddr: m.Addr, GrpcAddr: known[id]})
	}
	return out
}

// requestDigest is what a join token remembers of the request that has used it up: the keys and the id, each of which the
// answer is for. Only whoever has them all can ask again.
func requestDigest(tlsKey any, id nhi.ID, public, ed, pq []byte) (nhi.Digest, error) {
	spki, err := x509.MarshalPKIXPublicKey(tlsKey)
	if err != nil {
		return nhi.Digest{}, fmt.Errorf("encode TLS key: %w", err)
	}
	b := canon.AppendArray([]byte("creto/join-request/v1\x00"), 5)
	for _, part := range [][]byte{spki, id[:], public, ed, pq} {
		b = canon.AppendBytes(b, part)
	}
	return sha256.Sum256(b), nil
}

// JoinConfig says how a node joins a cluster.
type JoinConfig struct {
	Addr   string // gRPC address of the node that has the cluster's CA
	Token  string // a join token
	Bundle []byte // the cluster's trust bundle, PEM: whom to believe
	Role   string // "voter" or "sandbox"; default voter
	Dir    string // the new node's directory; must be empty
	// Node is the configuration that is written to Dir: listeners and advertised addresses. A voter needs both listeners.
	Node datadir.Config
	// Suite is the suite of the node's key. Zero means the weakest that the cluster accepts.
	Suite nhi.Suite

	Random io.Reader // default crypto/rand
	Now    time.Time // default now
}

// JoinResult says what JoinCluster has made.
type JoinResult struct {
	NodeID   nhi.ID
	LedgerID nhi.Digest
	Role     string
	Dir      string
}

// PendingJoinError says that a join was not answered, or that its answer could not be written: whether the token is used up
// nobody knows here. Joining again with the same token and directory asks the same question again, and while the token lives it
// is answered again.
type PendingJoinError struct {
	Dir string // where the keys are kept
	Err error
}

func (e *PendingJoinError) Error() string { return e.Err.Error() }

func (e *PendingJoinError) Unwrap() error { return e.Err }

// JoinCluster registers a new node by a join token and writes its directory. A voter's directory is ready for New; the node
// takes part once an admin has added it (ChangeMember) as non-voter and promoted it. The directory of a sandbox node has
// genesis.cbor, keys/node.key, svid and local/addresses.json (node id → gRPC address).
//
// A join whose answer is lost returns a *PendingJoinError. Its keys stay in the directory: to join again, with the same token
// and directory, is to ask the same again, and what has been written is written anew.
func JoinCluster(ctx context.Context, c JoinConfig) (*JoinResult, error) {
	if c.Random == nil {
		c.Random = rand.Reader
	}
	if c.Now.IsZero() {
		c.Now = time.Now()
	}
	if c.Role == "" {
		c.Role = "voter"
	}
	r, err := c.join(ctx)
	if err != nil {
		return nil, fmt.Errorf("join cluster: %w", err)
	}
	return r, nil
}

func (c *JoinConfig) join(ctx context.Context) (*JoinResult, error) {
	role, ok := joinRoles[c.Role]
	if !ok {
		return nil, fmt.Errorf("role %q is not voter or sandbox", c.Role)
	}
	if c.Node.SPIFFE.EndpointSocket != "" && role != registry.RoleVoter {
		return nil, errors.New("only voters can use a certificate from a Workload API")
	}
	if !strings.HasPrefix(c.Token, tokentext.JoinPrefix) {
		return nil, fmt.Errorf("token does not begin with %q", tokentext.JoinPrefix)
	}
	bundle, err := certs.ParseBundle(c.Bundle)
	if err != nil {
		return nil, err
	}
	k, err := datadir.OpenJoin(c.Random, c.Dir, sha256.Sum256([]byte(c.Token)))
	if err != nil {
		return nil, err
	}
	source, err := spiffe.NewSource(time.Now, nil, bundle)
	if err != nil {
		return nil, err
	}
	// Only a voter is told the token: a sandbox node that poses as one would redeem it itself.
	creds := credentials.NewTLS(spiffe.AnonymousClientTLS(source, spiffe.AllowRoles(bundle.TrustDomain(), spiffe.RoleNode)))
	route := outproxy.ExplainCalls()
	if role == registry.RoleVoter { // this runs on the new host, or on a workstation that may need its proxy
		route = outproxy.PreferDirect(ctx, c.Addr)
	}
	cc, err := grpc.NewClient("passthrough:///"+c.Addr, grpc.WithTransportCredentials(creds), route)
	if err != nil {
		return nil, err
	}
	defer cc.Close()
	trust, err := cretov1.NewLedgerServiceClient(cc).GetTrust(ctx, &cretov1.GetTrustRequest{})
	if err != nil {
		return nil, err
	}
	t, err := verify.ParseTrust([]byte(trust.GetTrust()))
	if err != nil {
		return nil, err
	}
	suite, err := suites.PolicyOf(trust.GetSuites()).ForNewKey(c.Suite)
	if err != nil {
		return nil, err
	}
	if err := k.UseSuite(c.Random, suite); err != nil {
		return nil, err
	}
	req, err := c.request(role, k, t.LedgerID)
	if err != nil {
		return nil, err
	}
	resp, err := cretov1.NewClusterServiceClient(cc).Join(ctx, req)
	switch status.Code(err) {
	case codes.OK:
	case codes.PermissionDenied, codes.InvalidArgument, codes.Unauthenticated, codes.Unimplemented:
		return nil, err
	default:
		return nil, &PendingJoinError{Dir: c.Dir, Err: err}
	}
	if err := c.take(role, k, resp, t.LedgerID, source, bundle); err != nil {
		return nil, &PendingJoinError{Dir: c.Dir, Err: err}
	}
	return &JoinResult{NodeID: k.ID, LedgerID: t.LedgerID, Role: c.Role, Dir: c.Dir}, nil
}

func (c *JoinConfig) request(role registry.Role, k *datadir.JoinKeys, id nhi.Digest) (*cretov1.JoinRequest, error) {
	pop, err := registry.NewPossession(k.Key, id, nhi.ID{}, k.ID, registry.Node)
	if err != nil {
		return nil, err
	}
	csr, err := k.CSR(c.Random)
	if err != nil {
		return nil, err
	}
	req := &cretov1.JoinRequest{
		Token: c.Token, Role: c.Role, NodeId: k.ID[:], Csr: csr, PublicKey: k.Key.Public().Bytes(), Possession: pop,
		RaftAddr: first(c.Node.Advertise.Peer, c.Node.Listen.Peer), GrpcAddr: first(c.Node.Advertise.GRPC, c.Node.Listen.GRPC),
	}
	if role == registry.RoleVoter {
		req.CosignEd25519, req.CosignMldsa44 = k.EdPublic(), k.PQ.Public()
	}
	return req, nil
}

// take writes what an answer brings, and then gives up the means to ask again.
func (c *JoinConfig) take(role registry.Role, k *datadir.JoinKeys, resp *cretov1.JoinResponse, id nhi.Digest, source *spiffe.Source, bundle *spiffe.Bundle) error {
	if ledger.LedgerID(resp.GetGenesis()) != id {
		return errors.New("the genesis in the join response belongs to a different ledger")
	}
	var svid *spiffe.SVID
	var roots *spiffe.Bundle
	switch endpoint := c.Node.SPIFFE.EndpointSocket; {
	case endpoint == "" && len(resp.GetSvidChain()) == 0:
		return errors.New("this cluster uses certificates from a SPIFFE Workload API: specify this machine's endpoint")
	case endpoint == "":
		var err error
		if svid, roots, err = answeredSVID(bundle.TrustDomain(), k.TLS, resp.GetSvidChain(), resp.GetBundle()); err != nil {
			return err
		}
		// New roots come only with an SVID that those given vouch for.
		if err := source.Set(svid, bundle); err != nil {
			return err
		}
	}
	a := &datadir.Joined{Genesis: resp.GetGenesis(), LogSeed: resp.GetLogKey(), KEK: resp.GetKek(), SVID: svid, Bundle: roots}
	if svid != nil && len(resp.GetCaKey()) > 0 {
		var err error
		if a.CA, err = spiffe.ParseCA(resp.GetCaCert(), resp.GetCaKey(), c.Random); err != nil {
			return err
		}
		a.CertificateTTL = time.Duration(resp.GetCertificateTtlNs())
	}
	for _, p := range resp.GetPeers() {
		id, err := nhi.ParseID(p.GetNodeId())
		if err != nil {
			return err
		}
		a.Peers = append(a.Peers, datadir.PeerConfig{ID: id, GRPC: p.GetGrpcAddr()})
	}
	return k.Complete(c.Dir, role, c.Node, a)
}

func first(a, b string) string {
	if a != "" {
		return a
	}
	return b
}
