package egress

import (
	"errors"
	"fmt"
	"regexp"
	"strings"
	"testing"

	"github.com/creto-systems/creto/nhi/authz"
	"github.com/creto-systems/creto/sandbox/kind"
	"github.com/creto-systems/creto/sandbox/runspec"
	creto "github.com/creto-systems/creto/sdk/go"
	"github.com/creto-systems/creto/test/fakes/githost"
	"github.com/creto-systems/creto/test/lane"
	"github.com/creto-systems/creto/test/sandbox/sandboxtest"
)

// startPushCluster starts a cluster in which writes to the host need approval.
// startPushCluster adds the lines of settings to the node's file.
func startPushCluster(t *testing.T, host *githost.Server, settings ...string) (*sandboxtest.Cluster, *sandboxtest.Process) {
	c := sandboxtest.Start(t, sandboxtest.Options{
		NoNode: true,
		Config: fmt.Sprintf(`
images: {host: true}
egress: {hosts: {%[1]s: %[2]q}, ca_files: [%[3]q]}
secrets: {items: {git-token: {file: %[4]q, hosts: [%[1]s], git: true}}}
`, githost.Name, host.Address, host.CAFile, host.TokenFile) + strings.Join(settings, "\n"),
		Files: map[string]string{
			"hard.cedar": authz.DefaultHard + `
@id("key") permit (principal, action == Action::"secret.use", resource);
@id("git") permit (principal, action == Action::"egress.request", resource == Resource::"git.example.com");`,
			"soft.cedar": `
@id("writes") @oversight("ops") forbid (principal, action == Action::"egress.request", resource)
unless { context.method == "GET" || context.path like "*/git-upload-pack" };
@id("pushes") @reason("It changes\na shared branch.") @oversight("ops") forbid (principal, action == Action::"git.push", resource) unless { context.own_branches };`,
			"chains.yaml": "- {name: ops, steps: [{eligible: [dev-approver], approve: 1, timeout: 1h}]}",
		},
	})
	c.Run(t, "policy", "publish", "--dir", ".", "--as", c.Ready.AuthorityKey)
	c.SetTemplate(t, kind.TemplateBody{})
	node := c.StartNode(t, "node")
	c.AwaitPool(t, sandboxtest.Template, 0)
	return c, node
}

func TestPushOfARunIsApprovedAndSurvivesItsNode(t *testing.T) {
	lane.Long(t)
	const app, main = "acme/app.git", "refs/heads/main"
	host := githost.Start(t)
	url := host.Create(app, nil)
	c, node := startPushCluster(t, host)
	s := c.Agent(t).Create(t, creto.SandboxOptions{Secrets: []string{kind.RunSecret, "git-token"}})
	old := host.Ref(app, main)
	_, err := s.Exec(t.Context(), creto.Command{Args: runspec.CloneCommand(url, "/home/sandbox/app")}) // as --repo does
	must(t, err)
	head := sandboxtest.Shell(t, s, `set -e; cd app; git push -q origin HEAD:agent/fix
head -c 2000000 /dev/urandom >big; git add big; git -c user.name=a -c user.email=a@example.com commit -q --amend -m big; git rev-parse HEAD`)

	sandboxtest.Shell(t, s, "touch shown")
	push, err := s.Start(t.Context(), creto.Command{Args: []string{"sh", "-c", "git -C app push -f 2>shown"}})
	if err != nil {
		t.Fatal(err)
	}
	var match []string
	sandboxtest.Eventually(t, func() error {
		shown := sandboxtest.Shell(t, s, "cat shown")
		if match = regexp.MustCompile(`request (\d+) is pending \(required by pushes\)`).FindStringSubmatch(shown); match == nil {
			return fmt.Errorf("git shows %q", shown)
		}
		return nil
	})
	id := match[1]
	if host.Ref(app, main) != old || host.Ref(app, "refs/heads/agent/fix") != old {
		t.Fatal("want only agent/fix to be pushed before the approval")
	}
	c.Run(t, "approval", "approve", id, "--as", "dev-approver", "--yes")
	if _, err := push.Wait(); err != nil || host.Ref(app, main) != head {
		t.Fatalf("main has not moved: %v\n%s", err, sandboxtest.Shell(t, s, "cat shown"))
	}
	node.Crash()
	shown := c.Run(t, "approval", "show", id)
	for _, want := range []string{"executed", app, main, old, head} {
		if !strings.Contains(shown, want) {
			t.Errorf("the request lacks %q:\n%s", want, shown)
		}
	}

	node = c.StartNode(t, "node")
	sandboxtest.Eventually(t, func() error {
		if strings.Count(node.Tail(), "template ready") < 2 {
			return errors.New("the node has not restarted")
		}
		return nil
	})
	c.AwaitPool(t, sandboxtest.Template, 0)
	// Outside a run, the egress approval has the refs.
	s = c.Agent(t).Create(t, creto.SandboxOptions{})
	shown = sandboxtest.Shell(t, s, "git clone -q "+strings.Replace(url, "//", "//bot:"+githost.Token+"@", 1)+"; ! git -C app push origin HEAD:other 2>&1")
	if !strings.Contains(shown, "HTTP 403") {
		t.Errorf("got %q, want the status on which scripts can depend", shown)
	}
	id = c.Run(t, "approval", "list", "--state", "pending", "-q")
	if request := c.Run(t, "approval", "show", id); !strings.Contains(request, "refs/heads/other") {
		t.Errorf("the request lacks the ref:\n%s", request)
	}
}
