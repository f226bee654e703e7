package server

import (
	"crypto/rand"
	"time"

	"google.golang.org/grpc"

	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/registry"
)

// registration returns a new key and the body that registers it for a new identity. The zero
// tenant is the system log.
func (c *cluster) registration(tenant nhi.ID, typ registry.Type) (*registry.RegisterBody, *nhi.PrivateKey) {
	key := must(nhi.GenerateKey(rand.Reader))
	return must(registry.NewRegistration(key, c.LedgerID, tenant, must(nhi.NewID(rand.Reader)), typ)), key
}

// registers returns an unsigned event that registers a human.
func registers(c *cluster, id nhi.ID) *nhi.Event {
	b := must(registry.NewRegistration(must(nhi.GenerateKey(rand.Reader)), c.LedgerID, c.Tenant, id, registry.Human))
	return c.event(c.Tenant, c.Authority, registry.KindRegister, b)
}

// register creates an identity in the tenant.
func (c *cluster) register(cc *grpc.ClientConn, typ registry.Type) (nhi.ID, *nhi.PrivateKey) {
	c.t.Helper()
	b, key := c.registration(c.Tenant, typ)
	c.submit(cc, c.AuthorityKey, c.event(c.Tenant, c.Authority, registry.KindRegister, b))
	return b.ID, key
}

// delegate registers a root link that lets an agent do everything for an hour.
func (c *cluster) delegate(cc *grpc.ClientConn, human nhi.ID, humanKey *nhi.PrivateKey, agent nhi.ID, agentKey *nhi.PrivateKey) nhi.LinkID {
	c.t.Helper()
	return c.registerLink(cc, humanKey, &registry.Link{
		Issuer: human, Subject: agent, SubjectKey: agentKey.Public().ID(), MaxDepth: 2, Redelegate: true,
		Scopes: []registry.Scope{{Actions: []string{"*"}, Resource: "*"}}, Purpose: registry.Purpose{Label: "test"},
	})
}

// registerLink completes, signs and registers a root link. By default it expires in an hour.
func (c *cluster) registerLink(cc *grpc.ClientConn, issuerKey *nhi.PrivateKey, l *registry.Link) nhi.LinkID {
	c.t.Helper()
	l.Ledger, l.Tenant, l.Nonce = c.LedgerID, c.Tenant, must(nhi.NewID(rand.Reader))
	l.NotBefore = time.Now().Add(-time.Minute).UnixMilli()
	if l.Expires == 0 {
		l.Expires = c.Clock.Now().Add(time.Hour).UnixMilli()
	}
	body, signature, id, err := registry.SignLink(issuerKey, l)
	if err != nil {
		c.t.Fatal(err)
	}
	c.submit(cc, issuerKey, c.event(c.Tenant, l.Issuer, registry.KindRegisterLink, &registry.RegisterLinkBody{
		Body: body, Signature: signature, Countersignature: must(registry.Countersign(c.AuthorityKey, id)),
		Evidence: registry.Evidence{Kind: registry.CompositeKey, Bytes: []byte{}},
	}))
	return id
}

// newToken creates an API token and returns its text. By default it allows usage for an hour.
func (c *cluster) newToken(b registry.TokenCreateBody) string {
	c.t.Helper()
	text := must(registry.NewToken(rand.Reader, c.Tenant))
	b.Token = digestOf(text)
	if b.Actions == nil {
		b.Actions = []string{"usage"}
	}
	if b.Expires == 0 {
		b.Expires = c.Clock.Now().Add(time.Hour).UnixNano()
	}
	c.byAuthority(registry.KindTokenCreate, &b)
	return text
}
