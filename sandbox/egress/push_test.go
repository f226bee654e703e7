package egress

import (
	"bufio"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os/exec"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"google.golang.org/grpc"

	"github.com/creto-systems/creto/internal/ctxtime"
	"github.com/creto-systems/creto/oversight/toolcheck"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	"github.com/creto-systems/creto/sandbox/daemon/secrets"
	"github.com/creto-systems/creto/sandbox/kind"
	"github.com/creto-systems/creto/sandbox/runspec"
	"github.com/creto-systems/creto/test/fakes/githost"
	"github.com/creto-systems/creto/test/lane"
)

const (
	softWrites = `forbid (principal, action == Action::"egress.request", resource) unless { context.method == "GET" || context.path like "*/git-upload-pack" }`
	softPush   = `forbid (principal, action == Action::"git.push", resource) unless { context.own_branches }`
	commit     = "git commit -q --allow-empty -m next; "
	bigCommit  = "head -c 2000000 /dev/urandom >big; git add big; " + commit
	app        = "acme/app.git"
)

// fakeLedger allows egress requests and pushes to a run's own branches, and leaves the other pushes
// pending. IDs start at 1.
type fakeLedger struct {
	grpc.ClientConnInterface
	mu           sync.Mutex
	keys, states []string
	actions      []*cretov1.ApprovalAction
	failure      error // of every call
	allowsPushes bool  // no rule asks about any
}

func (l *fakeLedger) Invoke(ctx context.Context, _ string, req, resp any, _ ...grpc.CallOption) error {
	if _, polls := req.(*cretov1.DescribeApprovalRequest); polls {
		_ = ctxtime.Sleep(ctx, 10*time.Millisecond)
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.failure != nil {
		return l.failure
	}
	detail := func(id uint64) *cretov1.ApprovalDetail {
		return &cretov1.ApprovalDetail{Approval: &cretov1.Approval{RequestId: id}, Outcome: l.states[id-1], ShortUrl: fmt.Sprint("https://creto.test/", id)}
	}
	switch req := req.(type) {
	case *cretov1.RequestApprovalRequest:
		if !slices.Contains(l.keys, req.GetIdempotencyKey()) {
			l.keys, l.states = append(l.keys, req.GetIdempotencyKey()), append(l.states, "pending")
			l.actions = append(l.actions, req.GetAction())
		}
		i, out := slices.Index(l.keys, req.GetIdempotencyKey()), resp.(*cretov1.RequestApprovalResponse)
		var p runspec.Push
		if json.Unmarshal([]byte(req.GetAction().GetParameters()), &p); p.OwnBranches || l.allowsPushes || req.GetAction().GetOperation() == kind.ActionRequest {
			l.states[i], out.Allowed, out.Claim = "claimed", true, new(cretov1.ClaimApprovalResponse)
		}
		out.Detail = detail(uint64(i + 1))
	case *cretov1.DescribeApprovalRequest:
		resp.(*cretov1.DescribeApprovalResponse).Detail = detail(req.GetRequestId())
	case *cretov1.ClaimApprovalRequest:
		l.states[req.GetRequestId()-1] = "claimed"
	case *cretov1.ReportApprovalRequest:
		l.states[req.GetRequestId()-1] = req.GetResult()
	}
	return nil
}

func (l *fakeLedger) set(id int, state string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.states[id-1] = state
}

func (l *fakeLedger) want(t *testing.T, states string) {
	t.Helper()
	l.mu.Lock()
	defer l.mu.Unlock()
	if got := strings.Join(l.states, " "); got != states {
		t.Errorf("got requests %q, want %q", got, states)
	}
}

func (f *fixture) makeRun() *fakeLedger {
	l := new(fakeLedger)
	f.hooks.Actions = &toolcheck.Checker{Cluster: l, StateDir: f.t.TempDir(), Timeout: time.Minute}
	return l
}

// A gitFixture runs real git against git http-backend. A CONNECT proxy takes the place of the guest.
type gitFixture struct {
	*fixture
	host      *githost.Server
	ledger    *fakeLedger
	url, dir  string
	variables []string
}

func newGitFixture(t *testing.T, gitSecret bool, initFlags ...string) *gitFixture {
	f := &gitFixture{fixture: newFixture(t), host: githost.Start(t), dir: t.TempDir()}
	f.url, f.ledger, f.soft = f.host.Create(app, nil, initFlags...), f.makeRun(), []string{softWrites, softPush}
	f.cfg.Hosts[githost.Name], f.servers, f.cfg.CAFiles = f.host.Address, []string{f.host.Address}, []string{f.host.CAFile}
	item := secrets.Item{File: f.host.TokenFile, Hosts: []string{githost.Name}, Git: gitSecret}
	f.cfg.Secrets, f.assignment.Secrets = must(secrets.Open(secrets.Config{Items: map[string]secrets.Item{"key": item}})), []string{"key"}
	setPushWait(t, 0)
	return f
}

func setPushWait(t *testing.T, wait time.Duration) {
	old := pushWait
	pushWait = wait
	t.Cleanup(func() { pushWait = old })
}

func (f *gitFixture) clone(flags string) *gitFixture {
	f.open(permitAll, permitSecret)
	f.SetRepository(f.url)
	guest := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		conn, _, _ := http.NewResponseController(w).Hijack()
		io.WriteString(conn, "HTTP/1.1 200 OK\r\n\r\n")
		f.Connect(f.t.Context(), githost.Name, 443, conn)
	}))
	f.t.Cleanup(guest.Close)
	bundle := f.file("bundle.pem", string(must(f.Session.ca()).pem))
	f.variables = append(githost.Env(), "https_proxy="+guest.URL, "GIT_SSL_CAINFO="+bundle, "KEY="+f.env("KEY"))
	f.sh("git clone "+flags+" "+f.url+" .", true)
	return f
}

func (f *gitFixture) command(script string) *exec.Cmd {
	cmd := exec.CommandContext(f.t.Context(), "sh", "-ec", script)
	cmd.Dir, cmd.Env = f.dir, f.variables
	return cmd
}

func (f *gitFixture) sh(script string, succeeds bool, parts ...string) string {
	f.t.Helper()
	out, err := f.command(script).CombinedOutput()
	if (err == nil) != succeeds || slices.ContainsFunc(parts, func(part string) bool { return !strings.Contains(string(out), part) }) {
		f.t.Fatalf("%s: got error %v, want success %t and %q:\n%s", script, err, succeeds, parts, out)
	}
	return strings.TrimSpace(string(out))
}

func (f *gitFixture) wantPushed(want bool) {
	f.t.Helper()
	if got := f.host.Ref(app, "refs/heads/main") == f.sh("git rev-parse HEAD", true); got != want {
		f.t.Errorf("the server's main is the clone's HEAD: got %t, want %t", got, want)
	}
}

func TestApprovalCoversOnePush(t *testing.T) {
	lane.Integration(t)
	f := newGitFixture(t, true).clone("-c http.version=HTTP/1.1")
	first := f.host.Ref(app, "refs/heads/main")
	f.sh(bigCommit+"git push", false, "remote: creto: See https://creto.test/1", "[remote rejected] main -> main (needs approval)")
	f.sh("git push", false, "request 1 ")
	f.ledger.set(1, "approved")
	f.sh("git push origin HEAD:other", false, "request 2 ")
	f.wantPushed(false)
	f.sh("git push", true)
	f.wantPushed(true)
	f.host.Git(app, "update-ref", "refs/heads/main", first)
	f.sh("git push", false, "request 3 ")
	f.ledger.set(3, "denied")
	f.sh("git push", false, "denied request 3", "main -> main (denied)")
	f.sh("git push", false, "denied request 3")
	f.ledger.want(t, "executed pending denied")
}

func TestHeldPushShowsWhyAtOnce(t *testing.T) {
	lane.Integration(t)
	for _, version := range []string{"HTTP/1.1", "HTTP/2"} {
		f := newGitFixture(t, true).clone("-c http.version=" + version)
		setPushWait(t, 20*time.Second)
		for i, script := range []string{commit, strings.Replace(bigCommit, "2000000", "500000", 1), bigCommit} {
			cmd := f.command(script + "git push")
			lines := bufio.NewScanner(must(cmd.StderrPipe()))
			must(0, cmd.Start())
			for lines.Scan() {
				if t.Log(lines.Text()); strings.Contains(lines.Text(), "creto: See https://") {
					f.wantPushed(false)
					f.ledger.set(i+1, "approved")
				}
			}
			if err := cmd.Wait(); err != nil {
				t.Fatalf("%s, push %d: %v", version, i, err)
			}
			f.wantPushed(true)
		}
		f.ledger.want(t, "executed executed executed")
	}
}

func TestOwnBranches(t *testing.T) {
	lane.Integration(t)
	f := newGitFixture(t, false, "--object-format=sha256").clone("--depth=1")
	f.host.Git(app, "config", "receive.advertisePushOptions", "true")
	f.host.Git(app, "branch", "agent/taken/x")
	f.sh(commit+"git push origin HEAD:agent/a; git commit --amend --allow-empty -m again; git push -f origin HEAD:agent/a", true)
	f.sh("git push origin HEAD:agent/taken", false, "remote rejected")
	f.host.Git(app, "branch", "-m", "agent/taken/x", "agent/taken")
	f.sh("git push origin :agent/a", true)
	f.host.Git(app, "branch", "agent/a")
	for _, args := range []string{"HEAD:agent/taken", "HEAD:agent/a", "HEAD:agent/b main", "HEAD:refs/tags/agent/b", "-o merge HEAD:agent/b"} {
		f.sh("git push origin "+args, false, "(needs approval)")
	}
	f.ledger.want(t, "executed executed failed executed"+strings.Repeat(" pending", 5))

	f.Update(f.policy(permitAll, permitSecret, softWrites), f.facts)
	f.sh("git push origin HEAD:agent/c", false, "forbidden by policy p2")
	f.soft = []string{softWrites + "\n// " + softPush + "\n"}
	f.Update(f.policy(permitAll, permitSecret), f.facts)
	f.sh("git push origin HEAD:agent/c", false, "needs approval because of policy s0")
}

func TestNoBranchOfAnotherRepositoryIsTheRunsOwn(t *testing.T) {
	lane.Integration(t)
	f := newGitFixture(t, true)
	other := f.host.Create("acme/public.git", nil)
	f.clone("").sh(commit+"git push "+other+" HEAD:refs/heads/agent/copy", false, "(needs approval)")
	f.ledger.mu.Lock()
	f.ledger.allowsPushes = true
	f.ledger.mu.Unlock()
	f.sh(commit+"git push "+other+" HEAD:refs/heads/agent/copy", false, "another repository than that of --repo", "no policy asks for one")
	f.ledger.want(t, "pending failed")
}

// A findingWatcher finds something in every push.
type findingWatcher struct{}

func (findingWatcher) Prepare(a runspec.Push) (runspec.Push, string) {
	a.OwnBranches, a.Findings = false, []string{"it has a credential"}
	return a, ""
}

func (findingWatcher) Done(runspec.Push, []string, error) {}

func TestPushWithFindingsNeedsAPersonWhateverPolicySays(t *testing.T) {
	lane.Integration(t)
	f := newGitFixture(t, true)
	f.hooks.Pushes = findingWatcher{}
	f.clone("").sh(commit+"git push origin HEAD:agent/a", false, "(needs approval)")
	f.ledger.set(1, "approved")
	f.sh("git push origin HEAD:agent/a", true)
	f.ledger.mu.Lock()
	f.ledger.allowsPushes = true
	f.ledger.mu.Unlock()
	f.sh(commit+"git push origin HEAD:agent/b", false, "it has a credential", "no policy asks for one")
	f.ledger.want(t, "executed failed")
}

func TestPrivateSources(t *testing.T) {
	lane.Integration(t)
	f := newGitFixture(t, true)
	data, library := f.host.Create("acme/data.git", nil), f.host.Create("acme/library.git", nil)
	f.host.Publish("acme/library.git")
	f.clone("").sh("git fetch origin; git fetch "+data+"; git fetch "+library, true)
	if got := f.PrivateSources(t.Context()); len(got) > 0 {
		t.Errorf("got %q for a private repository", got)
	}
	f.host.Publish(app)
	if got := f.PrivateSources(t.Context()); !slices.Equal(got, []string{data}) {
		t.Errorf("got %q for a public repository, want %s", got, data)
	}
}

func TestPushWithAnotherCredentialIsDecided(t *testing.T) {
	lane.Integration(t)
	for password, names := range map[string][]string{githost.Token: nil, "$KEY": {"key"}} {
		f := newGitFixture(t, false)
		f.url, f.assignment.Secrets, f.soft = strings.Replace(f.url, "//", "//bot:"+password+"@", 1), names, nil
		f.clone("").sh(commit+"git push", false, "(needs approval)")
		// With a credential of its own, the agent could copy the code to a stranger's repository.
		ofRun := names != nil
		f.sh(bigCommit+"git push origin HEAD:agent/a", ofRun)
		f.ledger.want(t, map[bool]string{true: "pending executed", false: "pending pending"}[ofRun])
	}
}

func TestPushOutsideARun(t *testing.T) {
	lane.Integration(t)
	f := newGitFixture(t, false)
	f.url = strings.Replace(f.url, "//", "//bot:$KEY@", 1)
	asked := make(chan string, 10)
	f.hooks = Hooks{Approve: func(_ context.Context, r *cretov1.ApproveEgressRequest) (*cretov1.ApproveEgressResponse, error) {
		asked <- r.GetParameters()
		return &cretov1.ApproveEgressResponse{RequestId: 9, State: "pending", Approved: len(asked) == 2}, nil
	}}
	old := f.host.Ref(app, "refs/heads/main")
	f.clone("").sh(bigCommit+"git push", false, "HTTP 403")
	f.sh("git push", true)
	want := fmt.Sprintf(`"updates":[{"ref":"refs/heads/main","old":%q,"new":%q}]`, old, f.host.Ref(app, "refs/heads/main"))
	if first, second := <-asked, <-asked; first != second || !strings.Contains(first, want) {
		t.Errorf("got %s and %s, want twice %s", first, second, want)
	}
}

func TestPushOutcomes(t *testing.T) {
	f := newFixture(t)
	ledger := f.makeRun()
	ledger.allowsPushes = true
	setPushWait(t, 0)
	f.serveHTTP("api.test:443", func(w http.ResponseWriter, r *http.Request) {
		var status int
		if _, err := fmt.Sscanf(r.URL.Path, "/%d/", &status); err != nil {
			panic(http.ErrAbortHandler)
		}
		w.WriteHeader(status)
	})
	c, zero := f.open(permitAll).client(false), strings.Repeat("0", 40)
	push := func(url, to string, status int, part string) {
		t.Helper()
		f.repository.Store(nil)
		f.SetRepository("https://" + url[:strings.LastIndex(url, "/")])
		line := zero + " " + to + " refs/heads/agent/a\x00report-status"
		f.do(c, fmt.Sprintf("POST https://%s %04x%s0000", url, len(line)+4, line), status, part, "Content-Type", "application/x-git-receive-pack-request")
	}
	one := strings.Repeat("1", 40)
	push("api.test/200/git-receive-pack", one, 200, "")
	push("api.test/504/git-receive-pack", one, 504, "")
	push("api.test/cut/git-receive-pack", one, 502, "no valid response")
	push("api.test/403/git-receive-pack", one, 403, "")
	push("down.test/git-receive-pack", one, 502, "cannot connect")
	ledger.allowsPushes = false
	push("api.test/200/git-receive-pack", zero, 403, "Nothing was pushed")
	push("api.test/200/other", one, 403, "cannot check this push")
	for _, path := range []string{"git-receive-pack/", "GIT-Receive-Pack", "git-receive-pack;a", "git%252Dreceive-pack", "git-receive-pack.json", "?service=git-receive-pack"} {
		f.do(c, "POST https://api.test/200/"+path+" 0000", 403, "cannot check this push")
	}
	ledger.want(t, "claimed claimed claimed failed failed pending")
}

func TestServerErrorEndsAHeldPush(t *testing.T) {
	lane.Integration(t)
	f := newGitFixture(t, true).clone("-c http.version=HTTP/1.1")
	setPushWait(t, 20*time.Second)
	cmd, shown := f.command(commit+"git push"), ""
	lines := bufio.NewScanner(must(cmd.StderrPipe()))
	must(0, cmd.Start())
	for lines.Scan() {
		if shown += lines.Text() + "\n"; strings.Contains(lines.Text(), "creto: See https://") {
			f.host.Git(app, "config", "http.receivepack", "false")
			f.ledger.set(1, "approved")
		}
	}
	if err := cmd.Wait(); err == nil || !strings.Contains(shown, "HTTP status 403") || strings.Contains(shown, "up-to-date") {
		t.Errorf("got error %v and %s, want the server's status", err, shown)
	}
	f.ledger.want(t, "failed")
}
