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
	"sync/atomic"
	"testing"

	"golang.org/x/oauth2"

	"github.com/creto-systems/creto/oversight/toolcheck"
	"github.com/creto-systems/creto/test/internal/expect"
)

const peopleAtOnce = 32

func turnsPerPerson() int {
	if testing.Short() {
		return 1
	}
	return 10
}

// A busyCompany is one in which everybody has logged in and worked.
type busyCompany struct {
	*company
	engineer, finance, investigator *person
	agent                           string // the engineer's
}

func startBusyCompany(t testing.TB, s size) *busyCompany {
	c := &busyCompany{company: startCompany(t, s, func(c *company) {
		// A handshake for each page would add the same cost at both sizes, and so lower the ratio.
		c.transport.DisableKeepAlives, c.transport.MaxIdleConnsPerHost = false, peopleAtOnce
	})}

	c.forEverybody(t, func(p *person) { p.loginWithoutCommand(t) })
	disk, cpu := c.storeBytes(t), c.nodeCPU(t)
	c.forEverybody(t, func(p *person) {
		session := rand.Text()
		p.withHook(t, session, func(run func(string)) {
			for turn := range turnsPerPerson() {
				c.modelCall(t, p, session)
				run(fmt.Sprintf("go test ./%s/package%d", p.team, turn))
			}
		})
	})
	turns := float64(s.people * turnsPerPerson())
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

// callFromTenth has every tenth person make a model call in a new session.
func (c *busyCompany) callFromTenth(t testing.TB) {
	var visited atomic.Int64
	c.forEverybody(t, func(p *person) {
		if visited.Add(1)%10 == 0 && p.token != "" {
			c.modelCall(t, p, rand.Text())
		}
	})
}

// withHook calls work with a function that makes the hook's requests for an allowed shell command.
// They share one connection, as under `creto run`.
func (p *person) withHook(t testing.TB, session string, work func(run func(command string))) {
	cluster, tenant := p.dial(t)
	defer cluster.Close()
	checker := &toolcheck.Checker{Cluster: cluster, Tenant: tenant, StateDir: p.path("hook"), Timeout: patience}
	work(func(command string) {
		expect.Eventually(t, "a tool call of "+p.name, func() error {
			execution, err := checker.Authorize(t.Context(), toolcheck.Call{
				Operation: "tool.Bash", Arguments: marshal(t, object{"command": command}), ID: "toolu_" + rand.Text(), Conversation: session,
			})
			if err != nil {
				return err
			}
			return checker.Report(t.Context(), execution, true)
		})
	})
}

// keepWorking does what happens all day in a company, so that no cache is complete: somebody changes
// groups and signs in, and somebody else has a turn. The company does not grow.
func (c *busyCompany) keepWorking(t testing.TB) {
	mover, worker, session := c.people["dan"], c.people["cleo"], rand.Text()
	c.changeGroup(t, "remove", mover.team, mover)
	c.changeGroup(t, "add", mover.team, mover)
	mover.loginWithoutCommand(t)
	c.modelCall(t, worker, session)
	worker.withHook(t, session, func(run func(string)) { run("git status") })
}
