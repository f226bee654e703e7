package server

import (
	"context"
	"crypto"
	"crypto/x509"
	"errors"
	"fmt"
	"path/filepath"
	"testing"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/spiffe"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	"github.com/creto-systems/creto/server/datadir"
	"github.com/creto-systems/creto/test/lane"
)

// A follower's SVID ends in the middle of traffic and its endpoint gives no new one: what it had open is closed, it is let in
// nowhere, and the others lose no event; with a new SVID it is back by itself. When it is removed, the SVID that it still has opens
// nothing. (A node with another's id at the Raft port: consensus: TestRaft31PeersAreBoundToTheirIdentity.)
func TestFault19CertificatesUnderLoad(t *testing.T) {
	lane.Volume(t)
	c, is := startWorkloadDev(t, 3)
	clients, err := spiffe.NewSource(time.Now, nil, is.bundle(is.ca))
	if err != nil {
		t.Fatal(err)
	}
	victim := (c.Leader() + 1) % 3
	others := []int{(victim + 1) % 3, (victim + 2) % 3}
	tr := c.startTraffic(clients, others...)
	tr.more(20, others...)
	s := c.Servers()[victim]
	applied := s.ledger.AppliedIndex

	// Not later than it is made and delivered: it ends in a few seconds.
	const life = 7 * time.Second
	ends := time.Now().Add(life).Truncate(time.Second)
	short := forge(t, filepath.Join(c.Dir, datadir.CADir), spiffe.SystemPrincipal("dev.creto.internal", spiffe.RoleNode, is.ids[victim]), time.Now().Add(-time.Minute), ends)
	leaf, err := x509.ParseCertificate(short.Certificate[0])
	if err != nil {
		t.Fatal(err)
	}
	svid, err := spiffe.NewSVID(short.PrivateKey.(crypto.Signer), leaf)
	if err != nil {
		t.Fatal(err)
	}
	is.give(victim, svid, is.bundle(is.ca))
	eventually(t, "the short SVID is in use", func() bool { return s.source.SVID().Certificate().Equal(leaf) })
	before := applied()
	eventually(t, "it follows", func() bool { return applied() > before })
	is.ends[victim].Stop()

	standingOf := func(i int) int {
		n := 0
		p := c.Servers()[i].standing
		p.mu.Lock()
		defer p.mu.Unlock()
		for _, conn := range p.conns {
			if conn.tls.PeerCertificates[0].Equal(leaf) {
				n++
			}
		}
		return n
	}
	eventually(t, "the SVID's end", func() bool { return time.Now().After(ends.Add(time.Second)) })
	for _, i := range others {
		eventually(t, "its connections to the others are closed", func() bool { return standingOf(i) == 0 })
	}
	eventually(t, "it hears no leader", func() bool {
		return s.raft.State().Leader.ID == "" || time.Since(s.raft.State().LastContact) > time.Second
	})
	stuck := applied()
	tr.more(20, others...)
	if got := applied(); got > stuck {
		t.Errorf("with an expired SVID it has applied up to %d, after %d", got, stuck)
	}
	if err := callAny(t, c.dialAs(victim, clients, c.ReadToken, false), cretov1.IdentityService_GetTenant_FullMethodName, c.Tenant); status.Code(err) != codes.Unavailable {
		t.Errorf("a client of the node with an expired SVID: got %v, want no connection", err)
	}

	// A new one, and it is back.
	is.start(victim)
	is.give(victim, is.svid(is.ca, victim), is.bundle(is.ca))
	eventually(t, "it has caught up", func() bool { return applied() > stuck && applied()+50 > c.Servers()[others[0]].ledger.AppliedIndex() })
	tr.more(20, others...)
	tr.check()
	if len(tr.failed) > 0 {
		t.Errorf("got %d of %d events without acknowledgement, want none: %v", len(tr.failed), len(tr.indices), errors.Join(tr.failed[:min(3, len(tr.failed))]...))
	}

	// Removed: its SVID is good for days and opens nothing.
	removed := is.ids[victim]
	mine, err := spiffe.NewSource(time.Now, is.svid(is.ca, victim), is.bundle(is.ca))
	if err != nil {
		t.Fatal(err)
	}
	leave := &ledger.MemberBody{Op: ledger.MemberRemove, Node: removed}
	eventually(t, "it leaves the configuration", func() bool {
		ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
		defer cancel()
		_, err := c.changeMember(ctx, &cretov1.ChangeMemberRequest{Envelope: c.sign(c.AdminKey, c.event(nhi.ID{}, c.Admin, ledger.KindMember, leave)), Force: true})
		return err == nil
	})
	cc := c.dialAs(others[0], c.adminSource(), "", true)
	c.submit(cc, c.AdminKey, c.event(nhi.ID{}, c.Admin, ledger.KindNodeRemove, &ledger.NodeRemoveBody{ID: removed}))
	for method, want := range map[string]codes.Code{
		cretov1.NodeService_ReadIndex_FullMethodName: codes.Unavailable, cretov1.ClusterService_Status_FullMethodName: codes.PermissionDenied,
		cretov1.ClusterService_Renew_FullMethodName: codes.PermissionDenied, cretov1.EventService_ListEvents_FullMethodName: codes.NotFound,
	} {
		for _, i := range others {
			by := c.dialAs(i, mine, "", true)
			// A node that has not applied the removal yet does not know of it.
			eventually(t, fmt.Sprintf("%s by a removed node is answered by node %d with %v", method, i, want), func() bool {
				return status.Code(callAny(t, by, method, c.Tenant)) == want
			})
		}
	}
	t.Logf("%d events acknowledged, none failed", len(tr.indices))
}
