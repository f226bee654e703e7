//go:build linux

package company

import (
	"crypto/rand"
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"sync"
	"testing"

	"golang.org/x/oauth2"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/metadata"

	"github.com/creto-systems/creto/internal/oversight/toolcheck"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/test/internal/expect"
)

const (
	turnsPerPerson = 10
	peopleAtOnce   = 32
)

// A busyCompany is one in which everybody has logged in and worked.
type busyCompany struct {
	*company
	cluster                         *grpc.ClientConn
	engineer, finance, investigator *person
	agent                           string // the engineer's
	hires                           int
}

func startBusyCompany(t testing.TB, s size) *busyCompany {
	c := &busyCompany{company: startCompany(t, s, func(c *company) {
		// A handshake for each page would add the same cost at both sizes, and so lower the ratio.
		c.transport.DisableKeepAlives, c.transport.MaxIdleConnsPerHost = false, peopleAtOnce
	})}
	var err error
	c.cluster, err = grpc.NewClient(c.hosts[0].api, grpc.WithTransportCredentials(credentials.NewTLS(c.transport.TLSClientConfig)))
	expect.NoError(t, err)
	t.Cleanup(func() { _ = c.cluster.Close() })

	c.forEverybody(t, func(p *person) { p.loginWithoutCommand(t) })
	disk, cpu := c.storeBytes(t), c.nodeCPU(t)
	c.forEverybody(t, func(p *person) {
		session := rand.Text()
		for turn := range turnsPerPerson {
			c.modelCall(t, p, session)
			c.toolCall(t, p, session, fmt.Sprintf("go test ./%s/package%d", p.team, turn))
		}
	})
	turns := float64(s.people * turnsPerPerson)
	fmt.Printf("%d people, %.0f turns: %.1f ms of CPU in all nodes, and %.0f bytes in each, per turn\n",
		s.people, turns, milliseconds(c.nodeCPU(t)-cpu)/turns, float64(c.storeBytes(t)-disk)/turns)

	// Each node has its own indexes. With one node behind the URL, only a task's first use builds one.
	c.backends.Store(&[]*host{c.hosts[0]})
	c.transport.CloseIdleConnections()
	c.engineer, c.finance, c.investigator = c.people["eve"], c.hireInto(t, "fay", "fin"), c.hireInto(t, "sam", "secops")
	c.signInReaders(t)
	c.agent = find(t, c.engineer.browser.Get(t, c.console("/agents")).Body, `/agents/(\w{26})"`)
	return c
}

func (c *busyCompany) signInReaders(t testing.TB) {
	for _, p := range []*person{c.engineer, c.finance, c.investigator, c.people["cleo"]} {
		p.login(t)
		p.signIn(t)
	}
}

// forEverybody calls work for each person, several at a time.
func (c *company) forEverybody(t testing.TB, work func(*person)) {
	var workers sync.WaitGroup
	for share := range slices.Chunk(slices.Collect(maps.Values(c.people)), len(c.people)/peopleAtOnce+1) {
		workers.Go(func() {
			for _, p := range share {
				work(p)
			}
		})
	}
	workers.Wait()
	if t.Failed() {
		t.FailNow()
	}
}

// loginWithoutCommand makes the requests of `creto login`, which saves two processes for each person.
func (p *person) loginWithoutCommand(t testing.TB) {
	const callback = "127.0.0.1:1" // never contacted
	base, verifier := p.company.url+"/oauth/tenants/"+p.company.tenant, oauth2.GenerateVerifier()
	config := oauth2.Config{ClientID: "creto-cli", RedirectURL: "http://" + callback + "/", Endpoint: oauth2.Endpoint{AuthURL: base + "/authorize"}}
	client := *p.browser.Client
	client.CheckRedirect = func(next *http.Request, _ []*http.Request) error {
		if next.URL.Host == callback {
			return http.ErrUseLastResponse
		}
		return nil
	}
	expect.Eventually(t, "a login of "+p.name, func() error {
		resp, err := client.Get(config.AuthCodeURL("state", oauth2.S256ChallengeOption(verifier)))
		expect.NoError(t, err)
		defer resp.Body.Close()
		back, err := resp.Location()
		if err != nil {
			return fmt.Errorf("authorize: got %s", resp.Status)
		}
		resp, err = client.PostForm(base+"/token", map[string][]string{
			"client_id": {config.ClientID}, "redirect_uri": {config.RedirectURL},
			"grant_type": {"authorization_code"}, "code": back.Query()["code"], "code_verifier": {verifier},
		})
		expect.NoError(t, err)
		defer resp.Body.Close()
		var token oauth2.Token
		if json.NewDecoder(resp.Body).Decode(&token) != nil || token.AccessToken == "" {
			return fmt.Errorf("token: got %s after %s", resp.Status, back)
		}
		p.token = token.AccessToken
		return nil
	})
}

func (c *busyCompany) modelCall(t testing.TB, p *person, session string) {
	client := c.modelsAt(c.hosts[int(session[0])%len(c.hosts)], p.token)
	client.session = session
	client.claude(t, "Hello.").wantAnswer(t)
}

// toolCall makes the hook's requests for an allowed shell command.
func (c *busyCompany) toolCall(t testing.TB, p *person, session, command string) {
	tenant, err := nhi.ParseID(c.tenant)
	expect.NoError(t, err)
	ctx := metadata.AppendToOutgoingContext(t.Context(), "authorization", "Bearer "+p.token)
	checker := &toolcheck.Checker{Cluster: c.cluster, Tenant: tenant, StateDir: p.path("hook"), Timeout: patience}
	expect.Eventually(t, "a tool call of "+p.name, func() error {
		execution, err := checker.Authorize(ctx, toolcheck.Call{
			Operation: "tool.Bash", Arguments: marshal(t, object{"command": command}), ID: "toolu_" + rand.Text(), Conversation: session,
		})
		if err != nil {
			return err
		}
		return checker.Report(ctx, execution, true)
	})
}

// hireOne adds a person to the engineering team at the identity provider.
func (c *busyCompany) hireOne(t testing.TB) *person {
	c.hires++
	p := c.newPerson(fmt.Sprint("hire-", c.hires), "engineering")
	expect.NoError(t, c.directory.addUser(p))
	c.changeGroup(t, "add", p)
	return p
}

func (c *busyCompany) changeGroup(t testing.TB, op string, p *person) {
	_, err := c.directory.scim(http.MethodPatch, "/Groups/"+c.directory.groups[p.team], object{
		"schemas":    []string{"urn:ietf:params:scim:api:messages:2.0:PatchOp"},
		"Operations": []object{{"op": op, "path": "members", "value": []object{{"value": p.id}}}},
	})
	expect.NoError(t, err)
}

// keepWorking does what happens all day in a company, so that no cache is complete: somebody changes
// groups and signs in, and somebody else has a turn. The company does not grow.
func (c *busyCompany) keepWorking(t testing.TB) {
	mover, worker, session := c.people["dan"], c.people["cleo"], rand.Text()
	c.changeGroup(t, "remove", mover)
	c.changeGroup(t, "add", mover)
	mover.loginWithoutCommand(t)
	c.modelCall(t, worker, session)
	c.toolCall(t, worker, session, "git status")
}
