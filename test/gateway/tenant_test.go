package gateway

import (
	"bytes"
	"context"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/creto-systems/creto/cli/exit"
	"github.com/creto-systems/creto/nhi"
	creto "github.com/creto-systems/creto/sdk/go"
	"github.com/creto-systems/creto/server/datadir"
	"github.com/creto-systems/creto/test/cluster"
	"github.com/creto-systems/creto/test/fakes/provider"
	"github.com/creto-systems/creto/test/internal/expect"
	"github.com/creto-systems/creto/test/invariants"
)

// patience only ends a hung test.
const patience = 2 * time.Minute

// Every prompt contains promptMarker and every provider key starts with providerKey, so that the
// tests can search for both.
const (
	promptMarker = "confidential-prompt"
	providerKey  = "sk-provider-secret"
)

// policy keeps confidential prompts in the EU.
const policy = `@id("all") permit (principal, action, resource);
@id("confidential-in-eu") forbid (principal, action == Action::"inference.reserve", resource)
when { context.data_class == "confidential" && context.region != "eu" };
`

// tenant is a cluster with one strict tenant, the fake provider's prices, a human named
// "owner" and a registered gateway identity.
type tenant struct {
	cluster  *cluster.Cluster
	bin, dir string
	env      []string
	id       nhi.ID
	client   *creto.Client
}

func startTenant(t *testing.T) *tenant {
	t.Helper()
	return startTenantWith(t, cluster.Options{})
}

// startTenantWith sets the options Bin, Dir and Raft itself.
func startTenantWith(t *testing.T, o cluster.Options) *tenant {
	t.Helper()
	n := &tenant{dir: t.TempDir()}
	var err error
	n.bin, err = cluster.Binary(n.dir)
	must(t, err)
	o.Bin, o.Dir = n.bin, n.dir
	o.Raft = datadir.RaftConfig{Heartbeat: time.Second, Election: time.Second, LeaderLease: time.Second}
	n.cluster, err = cluster.Start(t.Context(), o)
	must(t, err)
	t.Cleanup(n.cluster.Close)
	// An audit pack lists the entries from before the first time certificate as exceptions.
	waitFor(t, "certified time", func() bool {
		status, err := n.cluster.Status(t.Context(), 0)
		return err == nil && strings.HasPrefix(status.GetTimeQuality(), "GOOD")
	})

	admin := n.cluster.Init.AdminSVID
	n.env = []string{
		"GOGC=" + os.Getenv("GOGC"),
		"HOME=" + n.dir, "CRETO_KEY_DIR=" + n.path("keys"), "CRETO_TIMEOUT=" + patience.String(), "CRETO_CA=" + admin.Bundle,
		"CRETO_ADDR=" + strings.Join(n.cluster.Addrs(), ","), "CRETO_CERT=" + admin.Cert, "CRETO_KEY=" + admin.Key,
	}
	id := n.run(t, "tenant", "create", "--strict-time=false", "--dir", "tenant", "--plain", "--as", n.cluster.Init.AdminKey, "-q")
	n.id, err = nhi.ParseID(id)
	must(t, err)
	n.env = append(n.env, "CRETO_TENANT="+id, "CRETO_TOKEN_FILE=tenant/read-token", "CRETO_AUTHORITY=tenant/authority.key")
	token, err := os.ReadFile(n.path("tenant/read-token"))
	must(t, err)
	n.client, err = creto.Dial(t.Context(), creto.Options{Addrs: n.cluster.Addrs(), CA: admin.Bundle, Token: strings.TrimSpace(string(token))})
	must(t, err)
	t.Cleanup(func() { _ = n.client.Close() })

	n.run(t, "identity", "create", "--type", "human", "--name", "owner", "--plain")
	n.run(t, "role", "set", "owner", "billing", "developer")
	var prices map[string]json.RawMessage
	must(t, json.Unmarshal(provider.PriceList(), &prices))
	must(t, json.Unmarshal(provider.CodingPriceList(), &prices))
	list, err := json.Marshal(prices)
	must(t, err)
	writeFile(t, n.path("list.json"), string(list))
	writeFile(t, n.path("prices.yaml"), n.run(t, "price", "import", "list.json", "--effective", "2020-01-01"))
	n.run(t, "price", "publish", "prices.yaml", "--as", "tenant/authority.key")
	n.run(t, "price", "approve", "prices.yaml", "--as", "owner")
	writeFile(t, n.path("hard.cedar"), policy)
	n.run(t, "policy", "publish", "--hard", "hard.cedar", "--as", "tenant/authority.key")
	n.run(t, "inference", "register", "--name", "gateway", "--dir", "gateway")
	return n
}

func (n *tenant) path(name string) string { return filepath.Join(n.dir, name) }

// try runs a creto command as the tenant's authority and returns its output.
func (n *tenant) try(ctx context.Context, args ...string) (string, error) {
	cmd := exec.CommandContext(ctx, n.bin, args...)
	var stderr bytes.Buffer
	cmd.Dir, cmd.Env, cmd.Stderr = n.dir, n.env, &stderr
	out, err := cmd.Output()
	if err != nil {
		err = fmt.Errorf("creto %s: %w\n%s%s", strings.Join(args, " "), err, out, &stderr)
	}
	return strings.TrimSpace(string(out)), err
}

func (n *tenant) run(t *testing.T, args ...string) string {
	t.Helper()
	out, err := n.try(t.Context(), args...)
	must(t, err)
	return out
}

func (n *tenant) runJSON(t *testing.T, result any, args ...string) {
	t.Helper()
	must(t, json.Unmarshal([]byte(n.run(t, append(args, "-o", "json")...)), result))
}

// runDifferent runs a reconciliation that must find a difference.
func (n *tenant) runDifferent(t *testing.T, args ...string) string {
	t.Helper()
	out, err := n.try(t.Context(), args...)
	if ended, ok := errors.AsType[*exec.ExitError](err); !ok || ended.ExitCode() != exit.Different {
		t.Fatalf("got %v, want exit code %d", err, exit.Different)
	}
	return out
}

func theLeader(isLeader bool) bool    { return isLeader }
func theFollowers(isLeader bool) bool { return !isLeader }
func allNodes(bool) bool              { return true }

// killNodes kills the selected nodes and returns a function that restarts them.
func (n *tenant) killNodes(t *testing.T, selected func(isLeader bool) bool) (restart func()) {
	t.Helper()
	leader, err := n.cluster.Leader(t.Context())
	must(t, err)
	nodes := slices.DeleteFunc([]int{0, 1, 2}, func(i int) bool { return !selected(i == leader) })
	for _, i := range nodes {
		must(t, n.cluster.Kill(i))
	}
	restart = func() {
		killed := nodes
		nodes = nil
		for _, i := range killed {
			must(t, n.cluster.StartNode(i))
		}
		must(t, n.cluster.WaitReady(context.WithoutCancel(t.Context())))
	}
	t.Cleanup(restart) // for the following cases, if this one fails early
	return restart
}

// stopAndCheck stops the nodes, checks the ledger's invariants on their disks, and searches their
// files and logs for prompts and keys.
func (n *tenant) stopAndCheck(t *testing.T) invariants.Report {
	t.Helper()
	must(t, n.cluster.Settle(t.Context()))
	must(t, n.cluster.Stop())
	var replicas []invariants.Replica
	for i, node := range n.cluster.Nodes {
		// Finding a value that the ledger does store shows that the search can read these files.
		if !bytes.Contains(checkNoSecrets(t, node.Dir), []byte("inference.settle")) {
			t.Errorf("found no settlement in the files of node %d", i)
		}
		checkNoSecrets(t, node.Log)
		stopped, err := invariants.Open(fmt.Sprint("node ", i), node.Dir)
		must(t, err)
		defer func() { must(t, stopped.Close()) }()
		replicas = append(replicas, stopped.Replica)
	}
	report, err := invariants.Check(replicas, invariants.Promised{})
	if err != nil || report.Counters == 0 {
		t.Errorf("checked %s: %v", report, err)
	}
	return report
}

// readFiles returns the contents of a file, or of all files in a directory. It also decodes spools.
func readFiles(t *testing.T, root string) (all []byte) {
	t.Helper()
	must(t, filepath.WalkDir(root, func(path string, d fs.DirEntry, err error) error {
		if err == nil && d.Type().IsRegular() {
			var data []byte
			data, err = os.ReadFile(path)
			all = append(all, data...)
			if filepath.Ext(path) == ".spool" {
				for line := range bytes.FieldsSeq(data) {
					all, _ = base64.StdEncoding.AppendDecode(all, line) // the last line can be incomplete
				}
			}
		}
		if os.IsNotExist(err) && path != root { // a running process deleted it
			return nil
		}
		return err
	}))
	return all
}

// checkNoSecrets searches a file or directory for secrets and returns its contents.
func checkNoSecrets(t *testing.T, root string) []byte {
	t.Helper()
	data := readFiles(t, root)
	checkNoSecretsIn(t, root, data)
	return data
}

func checkNoSecretsIn(t *testing.T, name string, data []byte) {
	t.Helper()
	for _, secret := range []string{promptMarker, providerKey, provider.Word, "creto-api-"} {
		if i := bytes.Index(data, []byte(secret)); i >= 0 {
			t.Errorf("%s contains %q: %q", name, secret, data[max(0, i-80):min(len(data), i+80)])
		}
	}
}

var must = expect.NoError

func writeFile(t *testing.T, path, text string) {
	t.Helper()
	must(t, os.WriteFile(path, []byte(text), 0o600))
}

var waitFor = expect.Until

func equal[T comparable](t *testing.T, what string, got, want T) {
	t.Helper()
	if got != want {
		t.Errorf("%s: got %v, want %v", what, got, want)
	}
}
