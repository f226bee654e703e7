package doctor

import (
	"crypto/rand"
	"crypto/x509"
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/spiffe"
	"github.com/creto-systems/creto/ops/certs"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

func TestCAReplacement(t *testing.T) {
	issue := func(age time.Duration) (root, leaf *x509.Certificate) {
		ca, err := spiffe.NewCA(rand.Reader, "example.org", now.Add(-age))
		if err != nil {
			t.Fatal(err)
		}
		svid, err := ca.NewSVID(spiffe.Order{Principal: spiffe.SystemPrincipal("example.org", spiffe.RoleNode, nhi.ID{1})}, now)
		if err != nil {
			t.Fatal(err)
		}
		return ca.Certificate(), svid.Certificate()
	}
	oldRoot, oldLeaf := issue(day)
	newRoot, newLeaf := issue(0)
	type list = []*x509.Certificate
	both := list{oldRoot, newRoot}
	trust := func(issuer *x509.Certificate, roots ...*x509.Certificate) *cretov1.MemberTrust {
		m := &cretov1.MemberTrust{Issuer: certs.Fingerprint(issuer)}
		for _, root := range roots {
			m.Roots = append(m.Roots, certs.Fingerprint(root))
		}
		return m
	}
	// cluster checks three nodes. With a leaf, node c presents it and gives no status.
	cluster := func(roots list, leaf *x509.Certificate, connected bool, members ...*cretov1.MemberTrust) func(*Report) {
		return func(r *Report) {
			nodes := healthy()
			if leaf != nil {
				nodes[0].Status.Members[2].Healthy = connected
				nodes[2].Status, nodes[2].Err, nodes[2].Certificate = nil, errors.New("handshake failed"), leaf
			}
			if members != nil {
				r.CAStatus = &cretov1.GetCAStatusResponse{Bundle: slices.Concat(certs.EncodePEM(oldRoot), certs.EncodePEM(newRoot)), Members: members}
			}
			r.CheckCluster(nodes, roots)
		}
	}
	// directory checks one node. With the peers' certificates, it has no leader.
	directory := func(roots list, issuer *x509.Certificate, peers ...*x509.Certificate) func(*Report) {
		return func(r *Report) {
			n := healthy()[2]
			d := Directory{Node: n, Stored: n.Status, Roots: roots, Issuer: issuer}
			d.Node.Dir = "h2"
			for _, cert := range peers {
				n.Status.LeaderId, d.Peers = "", append(d.Peers, Node{Certificate: cert})
			}
			r.CheckDirectory(d)
		}
	}
	for _, tt := range []struct {
		name      string
		run       func(*Report)
		want, fix string
	}{
		{"node missed retire", cluster(list{newRoot}, oldLeaf, false), "failure certificate c", "renew NODE_DIR --ca-dir NEW --replace-ca"},
		{"node missed add", cluster(both, oldLeaf, false, trust(newRoot, both...)), "warning ca, failure certificate c", "--replace-ca"},
		{"caller missed add", cluster(list{oldRoot}, newLeaf, true), "failure certificate c", "current bundle.pem"},
		{"caller is from before a restore", cluster(list{oldRoot}, newLeaf, true), "failure certificate c", "--export keys` again; otherwise pass"},
		{"during add", cluster(both, nil, true, trust(oldRoot, both...), trust(oldRoot, oldRoot)), "warning ca", "ca add"},
		{"after add", cluster(both, nil, true, trust(oldRoot, both...)), "warning ca", "ca activate"},
		{"after activate", cluster(both, nil, true, trust(newRoot, both...)), "warning ca", "ca retire"},
		{"dir missed it", directory(list{oldRoot}, oldRoot, newLeaf, newLeaf), "failure certificate c", "renew h2 --ca-dir NEW --replace-ca"},
		{"dir or its peer missed it", directory(list{newRoot}, newRoot, oldLeaf, nil), "failure certificate c, failure quorum", "find the node"},
		{"dir with stopped peers", directory(list{newRoot}, newRoot, nil, nil), "failure quorum", "start a majority"},
		{"dir after add", directory(both, oldRoot), "warning ca c", "ca activate"},
		{"dir after activate", directory(both, newRoot), "warning ca c", "ca retire"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			r := &Report{Now: now}
			tt.run(r)
			hasFix := slices.ContainsFunc(r.Findings, func(f Finding) bool { return strings.Contains(f.Fix, tt.fix) })
			if got := strings.Join(problems(t, r), ", "); got != tt.want || !hasFix {
				t.Errorf("got %q, want %q with the fix %q: %+v", got, tt.want, tt.fix, r.Findings)
			}
		})
	}
}
