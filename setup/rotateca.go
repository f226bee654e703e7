package setup

import (
	"context"
	"crypto/rand"
	"fmt"
	"strings"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/creto-systems/creto/internal/durable"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/spiffe"
	"github.com/creto-systems/creto/ops/certs"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	"github.com/creto-systems/creto/setup/consent"
)

// activateCA moves the nodes' certificates to the new CA. It stops first, because a client that has
// only the old bundle then cannot connect.
func (s rotation) activateCA(ctx context.Context) error {
	r := s.recovery.Rotation
	if err := s.revokeStrayNodes(ctx); err != nil {
		return err
	}
	if err := s.changeCA(ctx, certs.Add); err != nil {
		return err
	}
	if err := durable.Replace(s.bundleFile(), s.recovery.TrustedCAs(), 0o644); err != nil {
		return err
	}
	services, err := s.printLeftovers(ctx)
	if err != nil {
		return err
	}

	// Behind a proxy, every call depends on the bundle, so --yes must not skip this stop.
	behindProxy := s.File.TLS == nil && !s.File.PlainHTTP() && !s.File.Node.PlainAPI && s.File.Node.APITLS.Cert == ""
	s.Print("These need the new bundle, %s, before the old CA is retired. The cluster does not track its clients, so there can be more:", s.bundleFile())
	if behindProxy {
		s.Print("  the proxy or load balancer at %s; without it, every call fails", s.File.URL)
	}
	for _, name := range services {
		s.Print("  the service %s, if it connects to a node's own port", name)
	}
	s.Print("  Prometheus and a scheduled `creto doctor`: get a new certificate with --monitor")
	s.Print("  holders of exported keys: get new ones with --export")
	s.Print("  other programs with the old bundle, such as SDK clients, enforcers and log monitors; logins at %s need nothing", s.File.URL)
	if !r.CAAdded {
		r.CAAdded = true
		if err := s.recovery.Save(); err != nil {
			return err
		}
		if behindProxy {
			return fmt.Errorf("%w; give the proxy the new bundle, and run setup again", errRotationWaits)
		}
	}
	if err := s.confirm(rotationPart("move to the new CA").Describe("move the nodes to the new CA, and retire the old one")); err != nil {
		return err
	}
	return s.changeCA(ctx, certs.Activate)
}

// revokeStrayNodes revokes the nodes that have joined as voters, but are no members. One that runs would
// get the new CA's key, and any other would hold up the replacement.
func (s rotation) revokeStrayNodes(ctx context.Context) error {
	var stray steps
	err := s.atLeader(ctx, "a leader", func(l *leaderConn) error {
		r, err := cretov1.NewCertificateServiceClient(l.client).GetCAStatus(ctx, &cretov1.GetCAStatusRequest{})
		for _, m := range r.GetMembers() {
			switch id, _ := nhi.ParseID(m.GetNodeId()); {
			case m.GetSandbox():
				s.Print("The sandbox node %s keeps its access, and gets the new bundle by itself.", id)
			case l.member(id) == nil:
				stray.add(consent.ID{Verb: consent.RevokeNode, Object: id.String()},
					func(ctx context.Context) error { return s.revokeNode(ctx, id) }, "revoke the node %s, which is no member", id)
			}
		}
		return err
	})
	if err != nil {
		return err
	}
	return s.take(ctx, stray)
}

func (s rotation) retireCA(ctx context.Context) error {
	if err := s.changeCA(ctx, certs.Retire); err != nil {
		return err
	}
	s.Print("Retired the old CA. Give those clients %s again, so that they stop trusting it too.", s.bundleFile())
	return durable.Replace(s.bundleFile(), s.recovery.CACert, 0o644)
}

// changeCA takes one step of a CA replacement, and waits until every node has completed it.
func (s rotation) changeCA(ctx context.Context, step certs.Step) error {
	r := s.recovery
	ca, err := spiffe.ParseCA(r.CACert, r.CAKey, rand.Reader)
	if err != nil {
		return err
	}
	sent := false
	err = s.atLeader(ctx, "the nodes to change their CA", func(l *leaderConn) (err error) {
		rpc := cretov1.NewCertificateServiceClient(l.client)
		if !sent {
			req, admin := new(cretov1.ChangeCARequest), certs.Admin{ID: r.Admins[0].ID, Key: s.recovery.AdminKey, LedgerID: l.admin.LedgerID()}
			if req.Envelope, err = admin.Sign(string(step), r.CACert, time.Now()); err != nil {
				return err
			}
			if step == certs.Activate {
				req.CaKey = r.CAKey
			}
			answer, err := rpc.ChangeCA(ctx, req)
			if message := status.Convert(err).Message(); strings.Contains(message, certs.NoReport) { // as after a restart of the servers
				return status.Error(codes.Unavailable, message)
			}
			if err != nil {
				return err
			}
			sent = len(answer.GetFailed()) == 0
		}
		now, err := rpc.GetCAStatus(ctx, &cretov1.GetCAStatusRequest{})
		if pending := step.Pending(now.GetMembers(), certs.Fingerprint(ca.Certificate()), false); len(pending) > 0 {
			return status.Error(codes.Unavailable, strings.Join(pending, "; "))
		}
		return err
	})
	if err != nil {
		return fmt.Errorf("replace the CA (step %q): %s", step.Command(), status.Convert(err).Message())
	}
	return nil
}
