package demo

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	"github.com/creto-systems/creto/cli/cmdenv"
	"github.com/creto-systems/creto/cli/exit"
	"github.com/creto-systems/creto/internal/shellword"
	"github.com/creto-systems/creto/internal/table"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/meter/trace"
	creto "github.com/creto-systems/creto/sdk/go"
)

// demoTimeout ends a demonstration that hangs. It takes well under two minutes on two cores.
const demoTimeout = 5 * time.Minute

// demoMark is the file by which the demonstration knows a folder that it made and may replace.
const demoMark = ".creto-demo"

// demoBatch is how many events the demonstration puts under one signature.
const demoBatch = 256

// maxDemoRequests bounds the recorded traffic of one run.
const maxDemoRequests = 1_000_000

type demoOptions struct {
	dir       string
	csv       string
	format    table.Format
	events    int
	noSandbox bool
	humans    []string
	program   string // the executable; its servers and verifier are processes of it
	ci        bool
}

// NewDemoCmd returns the "creto demo" command.
func NewDemoCmd() *cobra.Command {
	var o demoOptions
	c := &cobra.Command{
		Use:   "demo",
		Short: "Run an end-to-end demo on a local three-node cluster",
		Long: `Run an end-to-end demo on this machine. The demo:

  1. Starts three nodes and creates a tenant with humans, agents, delegations and prices.
  2. Records LLM usage until an agent's quota runs out, and kills the leader halfway through.
  3. Approves a payment, claims it, and shows that a second claim is refused.
  4. Calls a model through the inference gateway. The provider is a stand-in on loopback.
  5. Runs a command in a sandbox. This step needs bubblewrap or runc and is skipped without them.
  6. Sends encrypted messages between two agents, and searches the nodes' files for the plaintext.
     The FIPS build skips this step.
  7. Erases a person's name.
  8. Stops the cluster, verifies the exported log offline, and detects a tampered copy.
  9. Prints each delegation chain's cost of inference, sandboxes, messages and other usage, as
     "creto verify" computes it offline.

The demo needs no network or account. The exit code is 0 only if no step fails.

The traffic comes from --csv, or from azure-llm-code.csv in $CRETO_DATA (default:
../shared/data). Without a file, the demo generates similar traffic.

The output stays in --dir until the next run replaces it. The demo refuses a non-empty directory
that it did not create.`,
		Example: `  creto demo
  creto demo --csv azure-llm-code.csv
  creto demo --dir /tmp/creto-demo --events 2000 --no-sandbox`,
		Args:        cmdenv.NoArgs,
		Annotations: map[string]string{cmdenv.LocalOnly: "1"},
		RunE: func(c *cobra.Command, _ []string) error {
			if o.events < 0 {
				return exit.UsageError(errors.New("--events must not be negative"))
			}
			if len(o.humans) != 0 && len(o.humans) != 2 {
				return exit.UsageError(errors.New("the demo has two humans: pass --human twice or omit it"))
			}
			o.ci = os.Getenv("CI") == "true"
			if o.noSandbox && o.ci {
				return exit.UsageError(errors.New("--no-sandbox is not allowed when CI=true, because CI must run every step"))
			}
			var err error
			if o.program, err = os.Executable(); err != nil {
				return exit.LocalError(fmt.Errorf("locate the creto executable: %w", err))
			}
			if o.dir, err = filepath.Abs(o.dir); err != nil {
				return exit.LocalError(fmt.Errorf("resolve --dir: %w", err))
			}
			ctx, cancel := context.WithTimeout(c.Context(), demoTimeout)
			defer cancel()
			err = runDemo(ctx, o, newDemoReport(c.OutOrStdout(), c.ErrOrStderr()))
			if err == nil {
				return nil
			}
			f := cmdenv.Explain(err)
			if f.Code == exit.Unavailable {
				f.Hints = append(f.Hints, "the machine may be overloaded; stop other work, or send less traffic with --events 1000")
			}
			return f
		},
	}
	f := c.Flags()
	f.StringVar(&o.dir, "dir", "demo-out", "output directory")
	f.StringVar(&o.csv, "csv", "", "CSV file of recorded traffic: TIMESTAMP,ContextTokens,GeneratedTokens")
	cmdenv.TableFlags(c, &o.format)
	f.IntVar(&o.events, "events", 0, "maximum number of requests to send (default: all)")
	f.BoolVar(&o.noSandbox, "no-sandbox", false, "skip the sandbox step")
	f.StringArrayVar(&o.humans, "human", nil, "name of a human; pass it twice (default: random names)")
	return c
}

// demo is one run of the demonstration.
type demo struct {
	demoOptions
	report *demoReport
	rows   []trace.Request

	cluster *demoCluster
	client  *creto.Client // with the tenant's read token
	people  demoPeople
	traffic demoTraffic
	payment demoPayment
	run     demoRun // in the sandbox
	audit   demoAudit
	cost    demoCost

	messages demoMessages
}

func runDemo(ctx context.Context, o demoOptions, report *demoReport) (err error) {
	d := &demo{demoOptions: o, report: report}
	begun := time.Now()
	report.title("creto demo, version " + cmdenv.BuildVersion().Version)
	defer func() {
		if d.run.agent != nil {
			// After a failed step the sandbox node is still running.
			stopCtx, cancel := context.WithTimeout(context.WithoutCancel(ctx), demoPatience)
			defer cancel()
			err = errors.Join(err, d.run.agent.stop(stopCtx))
		}
		if d.client != nil {
			err = errors.Join(err, d.client.Close())
		}
		if d.cluster != nil {
			d.cluster.killAll()
		}
		if err != nil {
			report.failed(d.logHint())
		}
	}()
	parts := []struct {
		title string
		steps []demoStep
	}{
		{"Cluster", []demoStep{
			{"load the traffic", d.loadTraffic},
			{"start three nodes", d.startCluster},
		}},
		{"Identities, quotas and prices", []demoStep{
			{"create the tenant", d.createTenant},
			{"create accounts", d.createAccounts},
			{"register humans and agents", d.registerPeople},
			{"create delegations", d.delegate},
			{"set quotas", d.setQuotas},
			{"publish prices", d.publishPrices},
		}},
		{"Metering and failover", []demoStep{
			{"record usage", d.meterTraffic},
			{"resend a batch", d.sendAgain},
			{"restart the killed node", d.bringBack},
		}},
		{"Human approval", []demoStep{
			{"publish a policy", d.publishPolicy},
			{"request approval", d.askApproval},
			{"vote", d.decide},
			{"claim the approval", d.claim},
			{"claim a second time", d.claimAgain},
			{"report the result", d.reportPayment},
		}},
		{"Inference", []demoStep{
			{"call a model", d.callModels},
		}},
		{"Sandbox", []demoStep{
			{"run a sandboxed command", d.runSandbox},
		}},
		{"Encrypted messages", []demoStep{
			{"publish messaging keys", messaging(d.openMailboxes)},
			{"exchange messages", messaging(d.exchangeMessages)},
			{"read a message as the operator", messaging(d.readAsOperator)},
			{"disclose a message", messaging(d.disclose)},
		}},
		{"Personal data", []demoStep{
			{"erase a name", d.eraseName},
		}},
		{"Usage report and export", []demoStep{
			{"query usage", d.addUp},
			{"download the audit files", d.fetchFiles},
			{"query the cost", d.queryCost},
			{"stop the cluster", d.stopCluster},
		}},
		{"Offline verification", []demoStep{
			{"verify", d.verifyFiles},
			{"recompute the totals", d.recount},
			{"detect corruption", d.flipByte},
			{"detect tampering", d.forge},
			{"search for plaintext", messaging(d.searchPlaintext)},
			{"verify the disclosure", messaging(d.verifyDisclosure)},
			{"verify the cost", d.verifyCost},
		}},
	}
	if err := d.makeDir(); err != nil {
		return exit.LocalError(err)
	}
	defer func() { err = errors.Join(err, d.mark("")) }()
	for _, part := range parts {
		report.section(part.title)
		for _, s := range part.steps {
			if err := report.step(ctx, s); err != nil {
				return fmt.Errorf("%s: %w", s.name, err)
			}
		}
	}
	report.close(time.Since(begun), []string{d.verifyCommand(claimFile), shellword.Quote(typed(d.program)) + " dev"})
	d.printCost()
	return nil
}

// typed is a path as the user would type it: relative to the working directory where that is shorter, and never a bare name,
// which a shell would look for elsewhere.
func typed(path string) string {
	wd, err := os.Getwd()
	if err != nil {
		return path
	}
	rel, err := filepath.Rel(wd, path)
	if err != nil || len(rel) >= len(path) {
		return path
	}
	if filepath.Base(rel) == rel {
		return "." + string(filepath.Separator) + rel
	}
	return rel
}

// makeDir makes the folder anew, if it is absent, empty or the demonstration's own.
func (d *demo) makeDir() error {
	entries, err := os.ReadDir(d.dir)
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		return fmt.Errorf("read directory: %w", err)
	}
	if len(entries) > 0 {
		mark, err := os.ReadFile(filepath.Join(d.dir, demoMark))
		if err != nil {
			return fmt.Errorf("directory %s is not empty and was not created by the demo; choose another with --dir", d.dir)
		}
		if pid := runningDemo(mark); pid != 0 {
			return fmt.Errorf("directory %s is in use by another demo (PID %d)", d.dir, pid)
		}
		if err := os.RemoveAll(d.dir); err != nil {
			return fmt.Errorf("remove the previous run's directory: %w", err)
		}
	}
	for _, sub := range []string{"", "logs", "audit"} {
		if err := os.MkdirAll(filepath.Join(d.dir, sub), 0o700); err != nil {
			return fmt.Errorf("create directory: %w", err)
		}
	}
	return d.mark(fmt.Sprintf("%s%d\n", runsAs, os.Getpid()))
}

// runsAs stands in the mark of a folder while its demonstration runs.
const runsAs = "runs as process "

func (d *demo) mark(more string) error {
	return os.WriteFile(filepath.Join(d.dir, demoMark), []byte("made by creto demo, which replaces this folder\n"+more), 0o600)
}

// runningDemo returns the process of the demonstration that a mark says is running, 0 if none is.
func runningDemo(mark []byte) int {
	_, text, _ := strings.Cut(string(mark), runsAs)
	pid, err := strconv.Atoi(strings.TrimSpace(text))
	if err != nil || pid <= 0 || pid == os.Getpid() {
		return 0
	}
	p, err := os.FindProcess(pid)
	if err != nil || p.Signal(syscall.Signal(0)) != nil {
		return 0
	}
	return pid
}

func (d *demo) logHint() string {
	if d.cluster == nil {
		return ""
	}
	return "the node logs are in " + filepath.Join(d.dir, "logs")
}

func (d *demo) loadTraffic(context.Context) (string, error) {
	path := d.csv
	if path == "" {
		path = traceFile(os.Getenv)
	}
	what := "generated traffic (use --csv for a recorded trace)"
	if path == "" {
		d.rows = madeTrace(d.events)
	} else {
		f, err := os.Open(path)
		if err != nil {
			return "", fmt.Errorf("open traffic: %w", err)
		}
		defer f.Close()
		var notes []string
		if d.rows, notes, err = trace.Read(path, f, trace.Options{Format: d.format, First: d.events, MaxRequests: maxDemoRequests}); err != nil {
			return "", cmdenv.TableError(err)
		}
		what = strings.Join(append([]string{"recorded traffic from " + filepath.Base(path)}, notes...), "\n")
	}
	if len(d.rows) < 64 {
		return "", fmt.Errorf("too few requests: got %d, the demo needs at least 64", len(d.rows))
	}
	in, out := tokensOf(d.rows)
	return fmt.Sprintf("%s\n%s requests over %s, with %s input and %s output tokens", what, thousands(uint64(len(d.rows))),
		d.rows[len(d.rows)-1].After.Round(time.Second), thousands(in), thousands(out)), nil
}

// shortID is the beginning of an id, enough to tell a few of them apart.
func shortID(id interface{ String() string }) string { return id.String()[:8] }

// outcomeIs checks that an event was refused with exactly this outcome.
func outcomeIs(err error, want verify.OutcomeCode) error {
	if err == nil {
		return fmt.Errorf("got acceptance, want refusal as %s", want)
	}
	got, ok := creto.Outcome(err)
	if !ok {
		return err
	}
	if got != want {
		return fmt.Errorf("got %s, want refusal as %s: %w", got, want, err)
	}
	return nil
}
