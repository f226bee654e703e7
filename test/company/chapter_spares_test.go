//go:build linux

package company

import (
	"crypto/rand"
	"fmt"
	"net/http"
	"slices"
	"testing"

	"github.com/creto-systems/creto/nhi"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	creto "github.com/creto-systems/creto/sdk/go"
	"github.com/creto-systems/creto/test/internal/expect"
)

// peopleChange: while one engineer works, another joins, signs in, changes groups and leaves. The
// first keeps their spare reservation until a change concerns them.
func peopleChange(t *testing.T, c *company) {
	worker := c.hireOne(t)
	worker.login(t)
	reader := c.hireInto(t, "sal", "audit")
	reader.login(t)
	cluster, tenant := reader.dial(t)
	defer cluster.Close()
	list := func(outdated *cretov1.OutdatedSpares) []*cretov1.OpenCall {
		page, err := cretov1.NewInferenceServiceClient(cluster).ListCalls(t.Context(),
			&cretov1.ListCallsRequest{Tenant: tenant[:], PageSize: 1000, OutdatedSpares: outdated})
		expect.NoError(t, err)
		return page.GetCalls()
	}
	newSpare := func() (spare *cretov1.OpenCall) {
		models := c.modelsAt(c.hosts[0], worker.token)
		models.session = rand.Text()
		var used []string
		expect.Until(t, "a spare", func() bool {
			used = append(used, models.gpt(t, "Hello.", object{"max_tokens": 100}).wantAnswer(t).callID)
			for _, call := range list(nil) {
				if call.GetSpare() && call.GetSession() == models.session && !slices.Contains(used, fmt.Sprint(call.GetId())) {
					spare = call
				}
			}
			return spare != nil
		})
		return spare
	}
	// This is the gateway's own query. A spare that it has already returned is in neither list.
	usable := func(spare *cretov1.OpenCall) bool {
		same := func(call *cretov1.OpenCall) bool { return call.GetId() == spare.GetId() }
		outdated := list(&cretov1.OutdatedSpares{Replica: spare.GetReplica(), FromIndex: spare.GetId()})
		return !slices.ContainsFunc(outdated, same) && slices.ContainsFunc(list(nil), same)
	}

	// On a busy machine a gateway can return its spares for other reasons, so this may take several tries.
	expect.Until(t, "a spare that outlasts another person's changes", func() bool {
		spare, other := newSpare(), c.hireOne(t)
		other.login(t)
		other.signIn(t)
		other.creto(t, "logout")
		c.changeGroup(t, "remove", other.team, other)
		c.directory.deactivate(t, other)
		return usable(spare)
	})

	for _, change := range []struct {
		name string
		make func()
	}{
		{"a new group", func() { c.directory.addGroup(t, "on-call", worker) }},
		{"a logout", func() { worker.creto(t, "logout") }},
		{"their deactivation", func() { c.directory.deactivate(t, worker) }},
	} {
		worker.login(t)
		spare := newSpare()
		change.make()
		if usable(spare) {
			t.Errorf("the engineer's spare is usable after %s", change.name)
		}
	}
}

// dial connects to the API with the person's last login.
func (p *person) dial(t testing.TB) (*creto.Client, nhi.ID) {
	t.Helper()
	tenant, err := nhi.ParseID(p.company.tenant)
	expect.NoError(t, err)
	client, err := creto.Dial(t.Context(), creto.Options{Addrs: []string{p.company.url}, CA: p.company.path("tls.crt"), Token: p.token})
	expect.NoError(t, err)
	return client, tenant
}

// hireOne adds a person to the engineering team at the identity provider.
func (c *company) hireOne(t testing.TB) *person {
	t.Helper()
	p := c.newPerson(fmt.Sprintf("hire-%x", rand.Text()[:8]), "engineering")
	expect.NoError(t, c.directory.addUser(p))
	c.changeGroup(t, "add", p.team, p)
	return p
}

// changeGroup adds a person to a group, or removes them.
func (c *company) changeGroup(t testing.TB, op, group string, p *person) {
	t.Helper()
	_, err := c.directory.scim(http.MethodPatch, "/Groups/"+c.directory.groups[group], object{
		"schemas":    []string{"urn:ietf:params:scim:api:messages:2.0:PatchOp"},
		"Operations": []object{{"op": op, "path": "members", "value": []object{{"value": p.id}}}},
	})
	expect.NoError(t, err)
}
