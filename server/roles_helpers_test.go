package server

import (
	"crypto/rand"
	"crypto/sha256"
	"path/filepath"
	"time"

	"google.golang.org/grpc"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/registry"
	"github.com/creto-systems/creto/nhi/spiffe"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	"github.com/creto-systems/creto/server/datadir"
)

func second[T any](_ T, err error) error { return err }

func digestOf(token string) nhi.Digest { return sha256.Sum256([]byte(token)) }

// dialPrincipal connects to node 0 with an SVID that the cluster's CA gives for a principal.
func (c *cluster) dialPrincipal(p spiffe.Principal) *grpc.ClientConn {
	c.t.Helper()
	return c.dialAs(0, c.issueSVID(p), "", true)
}

func (c *cluster) issueSVID(p spiffe.Principal) *spiffe.Source {
	c.t.Helper()
	ca, err := spiffe.LoadCA(filepath.Join(c.Dir, datadir.CADir), rand.Reader)
	if err != nil {
		c.t.Fatal(err)
	}
	bundle, err := ca.Bundle()
	if err != nil {
		c.t.Fatal(err)
	}
	svid, err := ca.NewSVID(spiffe.Order{Principal: p}, time.Now())
	if err != nil {
		c.t.Fatal(err)
	}
	source, err := spiffe.NewSource(time.Now, svid, bundle)
	if err != nil {
		c.t.Fatal(err)
	}
	return source
}

// dialMember connects to node 0 as an identity of the tenant.
func (c *cluster) dialMember(typ registry.Type, id nhi.ID) *grpc.ClientConn {
	c.t.Helper()
	return c.dialPrincipal(spiffe.Principal{TrustDomain: "dev.creto.internal", Tenant: c.Tenant, Role: SVIDRole(typ), ID: id})
}

// newAdmin registers another admin and connects to node 0 as it.
func (c *cluster) newAdmin(admin *grpc.ClientConn) (nhi.ID, *nhi.PrivateKey, *grpc.ClientConn) {
	c.t.Helper()
	reg, key := c.registration(nhi.ID{}, registry.Admin)
	c.submit(admin, c.AdminKey, c.event(nhi.ID{}, c.Admin, registry.KindRegister, reg))
	return reg.ID, key, c.dialPrincipal(spiffe.SystemPrincipal("dev.creto.internal", spiffe.RoleAdmin, reg.ID))
}

// offered sends one event and returns what became of it, whatever that is.
func (c *cluster) offered(cc *grpc.ClientConn, key nhi.Signer, e *nhi.Event) *cretov1.Result {
	c.t.Helper()
	if e.Kind == ledger.KindMember {
		resp, err := cretov1.NewClusterServiceClient(cc).ChangeMember(c.t.Context(), &cretov1.ChangeMemberRequest{Envelope: c.sign(key, e), Force: true})
		if err != nil {
			c.t.Fatalf("change member: %v", err)
		}
		return resp.GetResult()
	}
	resp, err := cretov1.NewEventServiceClient(cc).Submit(c.t.Context(), &cretov1.SubmitRequest{Tenant: e.Tenant[:], Envelopes: []*cretov1.Envelope{c.sign(key, e)}})
	if err != nil {
		c.t.Fatalf("submit %s: %v", e.Kind, err)
	}
	return resp.GetResults()[0]
}

// adminSource shows the admin's SVID.
func (c *cluster) adminSource() *spiffe.Source {
	c.t.Helper()
	s, err := spiffe.OpenSource(time.Now, "dev.creto.internal", c.AdminSVID)
	if err != nil {
		c.t.Fatal(err)
	}
	return s
}
