package cli

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/creto-systems/creto/cli/cmdenv"
	"github.com/creto-systems/creto/cli/exit"
	"github.com/creto-systems/creto/cli/oversight/hook"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/keyfile"
	"github.com/creto-systems/creto/nhi/registry"
	"github.com/creto-systems/creto/server"
	"github.com/creto-systems/creto/test/lane"
)

// leaves are all commands that do something, by their path below creto.
func leaves() map[string]*cobra.Command {
	out := make(map[string]*cobra.Command)
	var walk func(c *cobra.Command)
	walk = func(c *cobra.Command) {
		if !c.HasSubCommands() && c.Name() != "help" {
			out[strings.TrimPrefix(c.CommandPath(), "creto ")] = c
		}
		for _, sub := range c.Commands() {
			walk(sub)
		}
	}
	walk(root(&cmdenv.Env{Getenv: func(string) string { return "" }}))
	return out
}

// runApp runs a command line in this process, with nothing on stdin.
func runApp(t *testing.T, vars map[string]string, args ...string) (code int, out, err string) {
	t.Helper()
	var stdout, stderr bytes.Buffer
	env := &cmdenv.Env{
		Args: args, In: strings.NewReader(""), Out: &stdout, Err: &stderr, Getenv: func(name string) string { return vars[name] },
		Environ: func() (list []string) {
			for name, v := range vars {
				list = append(list, name+"="+v)
			}
			return list
		},
	}
	code = Run(t.Context(), env)
	return code, stdout.String(), stderr.String()
}

// Every command explains itself, and says on stderr, and nowhere else, what is wrong with a command line and what to do about it.
func TestEveryCommand(t *testing.T) {
	t.Chdir(t.TempDir())
	works := []string{"dev", "demo", "version", "policy check", "config print", "config check", "role show", "sandbox doctor"} // with nothing said
	for path, c := range leaves() {
		c.InheritedFlags() // merges the flags of its parents
		c.Flags().VisitAll(func(f *pflag.Flag) {
			if f.Usage == "" || strings.HasSuffix(f.Usage, ".") || strings.ToLower(f.Name) != f.Name || strings.Contains(f.Name, "_") {
				t.Errorf("%s: flag --%s is explained by %q", path, f.Name, f.Usage)
			}
		})
		words := strings.Fields(path)
		code, out, err := runApp(t, nil, append(words, "--help")...)
		if code != exit.OK || err != "" || !strings.Contains(out, "Examples:\n"+strings.Split(c.Example, "\n")[0]) {
			t.Errorf("%s --help: got %d, stdout without its example, or stderr %q", path, code, err)
		}
		fails := func(what string, args ...string) {
			t.Helper()
			code, out, err := runApp(t, nil, args...)
			want := exit.Local
			if path == "hook" {
				want = hook.ExitBlock
			}
			if code != want || out != "" || !strings.HasPrefix(err, "creto: ") || !strings.Contains(err, "\n  hint: ") {
				t.Errorf("%s %s: got %d, stdout %q, stderr %q, want %d and a hint", path, what, code, out, err, want)
			}
		}
		fails("with a flag that is none", append(words, "--no-such-flag")...)
		fails("with a form of output that is none", append(words, "-o", "xml")...)
		if !slices.Contains(works, path) {
			fails("alone", words...)
			if c.Annotations[cmdenv.LocalOnly] == "" {
				fails("with a ready file that is none", append(words, "--ready", "none.json")...)
			}
			fails("with a configuration that is none", append(words, "--config", "none.yaml")...)
		}
	}
}

// Against a cluster that has ended, every command that asks it says so: exit code 6, and what to do.
func TestStoppedCluster(t *testing.T) {
	lane.Volume(t)
	dir := t.TempDir()
	d, err := server.StartDev(t.Context(), server.DevConfig{Dir: filepath.Join(dir, "data"), Nodes: 1, Version: "test"})
	if err != nil {
		t.Fatal(err)
	}
	r, err := d.Ready()
	if err == nil {
		err = server.WriteReady(filepath.Join(dir, "ready.json"), r)
	}
	if cerr := d.Close(); err != nil || cerr != nil {
		t.Fatal(err, cerr)
	}
	t.Chdir(dir)
	id, link := strings.Repeat("a", 25)+"y", strings.Repeat("0a", 32)
	seed := bytes.Repeat([]byte{7}, nhi.SeedSize)
	for _, role := range []string{"human", "agent"} {
		k := keyfile.Key{Role: role, ID: nhi.ID{1}, Suite: nhi.SuiteMLDSA65Ed25519, Seed: seed}
		if err := keyfile.WritePlain(role+".key", k); err != nil {
			t.Fatal(err)
		}
	}
	if err := os.WriteFile("token", []byte("creto-join-"+strings.Repeat("0", 64)), 0o600); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile("book.yaml", []byte("id: a\ncurrency: EUR\neffective: 2026-01-01T00:00:00Z\ncharges: []\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile("teams-url", []byte("http://127.0.0.1:1/hook"), 0o600); err != nil {
		t.Fatal(err)
	}
	if err := os.MkdirAll("wanted", 0o700); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile("wanted/ledger.yaml", []byte("meters:\n  tokens: {unit: token}\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile("invoice.json", []byte(emptyInvoice()), 0o600); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile("history.csv", []byte("id,time,type,subject,value\n1,2026-01-01,tokens,acme,1\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile("lost.json", []byte(`{"version":1,"coverage":{"from_ns":"1","through_ns":"1"}}`), 0o600); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile("bill.csv", []byte("request_id,time,model,input_tokens,output_tokens\nr,2026-01-01T00:00:00Z,m,1,1\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	agentToken, err := registry.NewToken(bytes.NewReader(seed), nhi.ID{1})
	if err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile("agent-token", []byte(agentToken), 0o600); err != nil {
		t.Fatal(err)
	}
	asks := []string{
		"identity join ada bob", "approver invite ada", "approver set ada --group x", "approver list", "approver show ada", "approver away ada --clear", "approver passkey revoke ada 1",
		"channel add email m --smtp 127.0.0.1:1 --from a@example.com", "channel add webhook w --url http://127.0.0.1:1", "channel list", "channel test w", "channel remove w",
		"channel add teams t --url-file teams-url",
		"channel add slack s --conversation C01 --team T01 --app A01 --api-url http://127.0.0.1:1",
		"message init", "message send --to " + id, "message receive", "message ack 1", "message status 1", "message disclose 1", "message accept-keys " + id + " " + link[:32],
		"agent create bot", "agent list", "agent show bot", "agent revoke bot", "quota get bot", "activity",
		"budget set bot 5USD/day", "budget get", "budget remove bot", "budget raise bot +1USD --for 1h --reason x", "budget request bot +1USD --for 1h --reason x",
		"account create", "account list", "approval approve 1 --yes", "approval await 1", "approval cancel 1", "approval claim 1", "approval deny 1 --yes",
		"approval evidence 1", "approval list", "approval report 1 --token " + link[:32], "approval request pay x", "approval show 1", "cluster add " + id + " 127.0.0.1:1", "cluster promote " + id,
		"cluster remove " + id, "cluster backup --out state-backup", "cluster drain", "cluster finalize", "cluster status", "cluster token", "cluster transfer", "cluster untaint 1", "delegation create --to " + id + " --scope usage:*",
		"delegation revoke " + link, "erase leaf 1", "erase request 1", "erase status", "erase status 1", "erase subject " + id, "erase tenant " + id + " --yes",
		"audit population all --out population", "audit pack --out pack", "audit controls --out controls", "key rotate human.key",
		"suite list", "suite dependents mldsa65-ed25519", "suite retire mldsa65-ed25519",
		"cluster log-key add", "cluster log-key list", "cluster log-key retire",
		"kek rotate " + link[:16], "kek status", "retention hold --reason x", "retention release " + id, "retention set usage=400", "retention show",
		"retention terms --log-days 1 --backup-days 1", "delegation show " + link, "event get 1", "event list", "event submit --kind usage --body {}", "event tail",
		"identity create --type agent --out new.key --plain", "identity erase 1", "identity list", "identity register human.key", "identity resume " + id,
		"identity revoke " + id, "identity rotate " + id + " --out next.key --plain", "identity show " + id, "identity suspend " + id, "ledger checkpoint", "ledger audit",
		"ledger archive", "ledger consistency 1 2", "ledger export --from 1h --out e", "ledger proof 1 --out p", "ledger trust", "load --events 1", "meter define x --unit y", "meter list", "meter retire x", "meter show x", "meter query x",
		"customer create " + id + " --currency EUR", "customer update " + id, "customer list", "customer show " + id, "customer payer " + id, "customer unassigned",
		"customer assign " + link + " " + id, "plan set x --currency EUR", "plan list", "plan show x", "subscription create " + id + " x", "subscription change " + id + " x",
		"subscription list", "subscription pause " + id, "subscription resume " + id, "subscription cancel " + id, "policy show",
		"policy publish --prune", "quota close 1 1", "quota reservations", "quota release 1", "quota correct " + id + " tokens --over 1 --reason x", "quota get", "quota reserve tokens 1", "quota set " + id + " tokens 1", "quota settle 1 1 --from 0 --to 1",
		"role set " + id + " billing", "sandbox list", "sandbox run --template x -- /x", "sandbox show 1", "tenant create --dir new --plain", "tenant set --strict", "tenant show", "tenant limits show", "tenant limits set --events 10", "token create --role auditor --out t2", "token list", "token rotate " + link + " --out t3", "token revoke " + link,
		"approval edit 1 --params {}", "approval respond 1 x", "approval comment 1 x", "approval break-glass 1 --reason x", "approval review 1 x",
		"approval standing create " + id + " pay x", "approval standing list", "approval standing revoke 1", "kill-switch set --all", "kill-switch clear --all", "kill-switch list",
		"policy explain pay x", "policy replay", "agent timeline " + id, "identity confirm " + id, "workload list", "workload starters w --user u=p", "workload unbind w", "workload bind " + id + " --issuer https://id.example.com --audience a --subject s",
		"sandbox template set x --image host", "sandbox template list", "sandbox template delete x", "sandbox kill 1", "sandbox runs", "sandbox log 1", "sandbox evidence 1",
		"dev clock advance 1h", "dev clock freeze", "dev clock show", "dev clock thaw",
		"price publish book.yaml", "price approve " + link, "price reject " + link, "price books", "invoice make --book book.yaml", "invoice issue invoice.json", "invoice list",
		"price show a", "price add-model a --like b", "invoice run --period 2026-01 --out invoices", "invoice download INV-1 --out invoices", "usage import history.csv", "tenant add-zone Europe/Berlin",
		"invoice overdue", "customer balance", "invoice collect INV-1", "invoice pay INV-1", "invoice dispute INV-1", "invoice void INV-1 --reason x", "invoice credit INV-1 --amount 1 --goodwill --reason x",
		"wallet create " + id + " 1", "wallet top-up " + id + " 1", "wallet list", "wallet show " + id, "wallet close " + id + " --reason x", "wallet cancel " + id + " --reason x",
		"contract create " + id + " 1", "contract list", "contract show " + id, "contract close " + id + " --reason x", "contract cancel " + id + " --reason x",
		"stripe set --meter tokens=x", "stripe show", "stripe link " + id + " cus_1", "stripe unlink " + id, "stripe customers", "stripe sent", "stripe cancel 1.0 --reason x",
		"stripe problems", "stripe resolve 1.0", "usage tree --meter tokens",
		"inference register --authority human.key", "inference calls", "inference resolve 1 --unbilled", "inference proof 1 --wait 0", "inference reconcile bill.csv",
		"usage reverse 1 --reason wrong", "usage cost --book book.yaml", "usage prove --book book.yaml --out cost-proof", "usage statement 2026-01",
		"workload starters ci", "account close " + id, "account reopen " + id, "account move " + id + " --to " + strings.Repeat("b", 25) + "y", "diff -f wanted", "apply -f wanted --yes", "export -f files",
		"quota share " + id + "/tokens/month " + id + " 1", "quota grant " + id + "/tokens/month +1 --expires 2100-01-01 --reason x", "quota raise " + id + "/tokens/month +1 --for 4h --reason x",
		"quota request " + id + "/tokens/month +1 --for 4h --reason x", "event forward --kafka 127.0.0.1:1 --topic x --cursor c",
		"cluster ca status", "usage add tokens=1", "usage query", "usage watch", "quota watch", "cluster join --join-token-file token --dir new-node --addr " + r.GRPC[0] + " --ca " + r.CA,
	}
	for _, line := range []string{"create --template x", "exec 1 true", "shell 1", "ls 1", "ps 1", "attach 1 p", "signal 1 p", "upload 1 token", "download 1 x", "extend 1 1m", "fetch 1"} {
		asks = append(asks, "sandbox "+line+" --token-file agent-token")
	}
	asks = append(asks, updateCommands(t)...)
	offline := []string{
		"agent env", "agent renew", "channel manifest", "completion", "config check", "config print", "debug bundle", "demo", "dev", "dev stop", "doctor", "env", "init", "kek create", "policy check", "policy init", "policy test", "role show", "server", "setup", "cluster update-node", "cluster check-bucket", "sandbox doctor", "sandbox-node", "verify", "version",
		"update keygen", "update create", "update verify", "audit sample", "key convert",
		"cluster ca create", "cluster ca add", "cluster ca activate", "cluster ca retire",
		"cluster renew", "identity svid", "recover prepare", "recover sign", "recover finish", "recover retake", "recover skip prepare", "recover skip sign", "recover skip finish", "restore prepare", "restore finish",
		"login", "logout", "auth status", "auth token",
		"bootstrap", "inference serve", "hook", "hook git", "hook settings", "mcp", "mcp-gateway", "run", "monitor", "enforce", "enforce status", "price check", "price import", "price simulate", "invoice rerate", "invoice show", "invoice verify",
	}
	all := leaves()
	seen := make(map[string]bool)
	for _, path := range offline {
		seen[path] = true
	}
	vars := map[string]string{"CRETO_READY": "ready.json", "CRETO_TIMEOUT": (300 * time.Millisecond).String(), "CRETO_AS": "human.key"}
	vars["SLACK_BOT_TOKEN"], vars["SLACK_SIGNING_SECRET"] = "token", "secret"
	var group sync.WaitGroup
	for _, line := range asks {
		words := strings.Fields(line)
		for n := len(words); n > 0; n-- {
			if path := strings.Join(words[:n], " "); all[path] != nil {
				seen[path] = true
				break
			}
		}
		// Commands that wait without a bound of their own take ten seconds to give up.
		group.Go(func() {
			code, out, err := runApp(t, vars, words...)
			if code != exit.Unavailable || out != "" || !strings.Contains(err, "\n  hint: ") {
				t.Errorf("%s: got %d, stdout %q, stderr %q, want %d and a hint", line, code, out, err, exit.Unavailable)
			}
		})
	}
	group.Wait()
	for path := range all {
		if !seen[path] {
			t.Errorf("%s is not tried", path)
		}
	}
}

// emptyInvoice returns a valid invoice file without items.
func emptyInvoice() string {
	id, book := strings.Repeat("a", 25)+"y", strings.Repeat("0a", 32)
	return fmt.Sprintf(`{"version": 1, "tenant": %q, "from": "2026-01-01T00:00:00Z", "to": "2026-02-01T00:00:00Z", "log": {"first": "0", "end": "1", "leaves": "1"},
		"book": {"id": "a", "sha256": %q}, "currency": "EUR", "terms": {"customer": %q, "usage": []}, "items": [], "net": "0.00", "total": "0.00"}`, id, book, id)
}

// updateCommands creates a bundle, and returns the update and admin commands that call a cluster.
func updateCommands(t *testing.T) []string {
	for _, line := range []string{"update keygen --out release.key --plain", "update create token --version 1.0.0 --signing-key release.key --out bundle"} {
		if code, _, err := runApp(t, nil, strings.Fields(line)...); code != exit.OK {
			t.Fatalf("%s: %s", line, err)
		}
	}
	return []string{
		"update accept bundle --release-key release.key.pub", "update install bundle --dir packages", "update list",
		"update enroll " + nhi.ID{1}.String() + " --key-id " + nhi.KeyID{1}.String(), "admin create --ca-dir ca --out admin2", "admin list",
	}
}
