package cluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"text/tabwriter"
	"time"

	"github.com/spf13/cobra"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/creto-systems/creto/cli/cmdenv"
	"github.com/creto-systems/creto/cli/exit"
	"github.com/creto-systems/creto/cli/heads"
	"github.com/creto-systems/creto/ledger/adminhistory"
	"github.com/creto-systems/creto/ops/doctor"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// doctorTimeout bounds the wait for one node, so that a hung node does not delay the report.
const doctorTimeout = 10 * time.Second

// doctorView is the result of `creto doctor`. JSON names are a contract.
type doctorView struct {
	Result   doctor.Level     `json:"result"` // the worst level
	Failures int              `json:"failures"`
	Warnings int              `json:"warnings"`
	Skipped  int              `json:"skipped"`
	Findings []doctor.Finding `json:"findings"`
}

func (v doctorView) QuietID() string { return string(v.Result) }

// NewDoctorCmd returns the `creto doctor` command.
func NewDoctorCmd(env *cmdenv.Env) *cobra.Command {
	var dir string
	var strict, tenantOnly bool
	c := &cobra.Command{
		Use: "doctor", Short: "Check clocks, disks, certificates and backups", Args: cmdenv.NoArgs,
		Long: `Check the quorum, gateways, versions, clocks, disks, certificates, backups and the archive, and print
the fix for each problem. A check that could not run is shown as SKIP. The command changes nothing
in the cluster. It fails if the cluster contradicts the head that this machine has saved.

By default, it checks your certificate, the nodes in --addr and every other member that they name.
This requires an admin or monitoring certificate. With --dir, it checks one node on this machine,
running or stopped, and needs no valid certificate. Run that form as the node's user.

With --tenant, it also reports that tenant's agents, services, gateways, connection tokens and read
tokens whose access ends soon, and its unresolved model calls. These checks need only the tenant's
read token, or the connection of a tenant admin. Without an admin certificate, pass
--tenant-only. Otherwise the access check fails, because the cluster was not checked.

The exit code is 0 if there are at most warnings, 1 if a check failed, 6 if no node could be reached,
and 9 if a check could not read its data with your role. --strict also exits with 1 on a warning.`,
		Example: "  creto doctor\n  creto doctor -o json --strict\n  creto doctor --tenant-only --token-file acme/read-token\n  sudo -u creto creto doctor --dir /var/lib/creto",
		RunE: func(c *cobra.Command, _ []string) error {
			report := &doctor.Report{Now: time.Now()}
			code := exit.Local
			switch s := env.Settings; {
			case tenantOnly && (dir != "" || !s.HasCluster() || s.Tenant.IsZero()):
				return exit.UsageError(errors.New("--tenant-only needs a cluster and a tenant"), "pass --addr, --ca and --tenant, and omit --dir")
			case tenantOnly:
				switch status.Code(checkTenant(c.Context(), env, report, s.Addrs, true)) {
				case codes.Unavailable, codes.DeadlineExceeded:
					code = exit.Unavailable
				default:
					checkHistory(c.Context(), env, report, s.Addrs)
				}
			case dir != "":
				d, err := readNodeDirectory(c, env, dir)
				if err != nil {
					return err
				}
				report.Now = time.Now()
				report.CheckDirectory(d)
			default:
				nodes, err := surveyCluster(c.Context(), env)
				if err != nil {
					return err
				}
				report.CAStatus = askCAStatus(c.Context(), env, nodes)
				report.Now = time.Now()
				report.CheckCluster(nodes, report.CheckCaller(env.Settings.CA, env.Settings.Cert))
				addrs := tenantAddrs(nodes)
				checkHistory(c.Context(), env, report, addrs)
				if len(addrs) > 0 && !s.Tenant.IsZero() {
					_ = checkTenant(c.Context(), env, report, addrs, false) // the report has the cause
				} else if s.Tenant.IsZero() {
					env.Infof("note: no tenant was checked; for that, run creto doctor --tenant-only with the tenant's credentials")
				}
				if !slices.ContainsFunc(nodes, func(n doctor.Node) bool { return n.Status != nil || n.Listening }) {
					code = exit.Unavailable
				}
			}
			v, err := printFindings(env, report)
			if err == nil && (v.Failures > 0 || strict && v.Warnings > 0) {
				return &exit.Failure{Code: code, Err: errors.New("a check failed"), Silent: true}
			}
			if slices.ContainsFunc(report.Findings, func(f doctor.Finding) bool { return f.Unread }) {
				env.Incomplete("a skipped check could not read its data; use the tenant's read token, or a tenant admin's login")
			}
			return err
		},
	}
	c.Flags().StringVar(&dir, "dir", "", "check the node in this directory instead of the cluster")
	c.Flags().BoolVar(&tenantOnly, "tenant-only", false, "check only the tenant, which needs no admin certificate")
	c.Flags().BoolVar(&strict, "strict", false, "exit with 1 on warnings too")
	c.Flags().BoolVar(&strict, "strict-all", false, "same as --strict")
	return cmdenv.NoDiscoveryIf(c, func([]string) bool { return dir != "" })
}

func surveyCluster(ctx context.Context, env *cmdenv.Env) ([]doctor.Node, error) {
	if len(env.Settings.Addrs) == 0 || env.Settings.CA == "" {
		return nil, exit.UsageError(errors.New("no cluster and no node directory"),
			"pass --addr, --ca, --cert and --key to check a cluster, or --dir to check a node on this machine",
			"with a login, pass --tenant-only; for the nodes of a cluster from setup, `creto setup --export DIR` writes an admin's certificate")
	}
	var dialing sync.Mutex // env is not safe for concurrent use
	nodes := doctor.SurveySettled(ctx, env.Settings.Addrs, min(env.Settings.Timeout, doctorTimeout), func(ctx context.Context, addr string, opts ...grpc.CallOption) (*cretov1.StatusResponse, error) {
		dialing.Lock()
		cl, err := env.DialNodes(ctx, []string{addr}, 1)
		dialing.Unlock()
		if err != nil {
			return nil, fmt.Errorf("%w: %w", doctor.ErrCredentials, err)
		}
		defer cl.Close()
		return cretov1.NewClusterServiceClient(cl).Status(ctx, &cretov1.StatusRequest{}, opts...)
	})
	return nodes, ctx.Err()
}

// askCAStatus asks a responding node, if possible one with a leader. It returns nil for a
// cluster that uses a SPIFFE Workload API.
func askCAStatus(ctx context.Context, env *cmdenv.Env, nodes []doctor.Node) *cretov1.GetCAStatusResponse {
	i := slices.IndexFunc(nodes, func(n doctor.Node) bool { return n.Status.GetLeaderId() != "" })
	if i < 0 {
		i = slices.IndexFunc(nodes, func(n doctor.Node) bool { return n.Status != nil })
	}
	if i < 0 {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, min(env.Settings.Timeout, doctorTimeout))
	defer cancel()
	cl, err := env.DialNodes(ctx, []string{nodes[i].Addr}, 1)
	if err != nil {
		return nil
	}
	defer cl.Close()
	ca, _ := cretov1.NewCertificateServiceClient(cl).GetCAStatus(ctx, &cretov1.GetCAStatusRequest{})
	return ca
}

// tenantAddrs returns the nodes that have a leader or refused to tell, as they do for a tenant's
// credentials.
func tenantAddrs(nodes []doctor.Node) (addrs []string) {
	for _, n := range nodes {
		if n.Status.GetLeaderId() != "" || status.Code(n.Err) == codes.PermissionDenied {
			addrs = append(addrs, n.Addr)
		}
	}
	return addrs
}

// checkHistory compares the head of some nodes with the one that this machine has saved.
func checkHistory(ctx context.Context, env *cmdenv.Env, report *doctor.Report, addrs []string) {
	if len(addrs) == 0 || !env.Settings.SavesHeads() {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, min(env.Settings.Timeout, doctorTimeout))
	defer cancel()
	var h doctor.History
	cl, err := env.DialNodes(ctx, addrs, 2*len(addrs))
	if err == nil {
		defer cl.Close()
		restored, compareErr := env.Settings.CompareHead(ctx, cl)
		if err = compareErr; restored != nil {
			h.Restored = restored.String()
		}
	}
	if rollback, ok := errors.AsType[*heads.RollbackError](err); ok {
		h.Accept, h.Unconfirmed = rollback.KeepHint(), errors.Is(rollback.Err, adminhistory.ErrUnconfirmed)
	}
	h.Err = err
	report.CheckHistory(h)
}

// checkTenant runs the checks of the tenant in --tenant. It returns why the tenant could not be read.
func checkTenant(parent context.Context, env *cmdenv.Env, report *doctor.Report, addrs []string, only bool) error {
	ctx, cancel := context.WithTimeout(parent, min(env.Settings.Timeout, doctorTimeout))
	defer cancel()
	cl, err := env.DialNodes(ctx, addrs, 2*len(addrs)) // each failed attempt moves on to the next node
	if err != nil {
		report.CheckTenant(&doctor.Tenant{Err: err}, only)
		return err
	}
	defer cl.Close()
	tenant := doctor.SurveyTenant(ctx, cl, env.Settings.Tenant)
	report.CheckTenant(tenant, only)
	if tenant.Err == nil {
		// A node has answered, and these checks take longer in a large tenant.
		ctx, cancel := context.WithTimeout(parent, env.Settings.Timeout)
		defer cancel()
		report.CheckSupervision(doctor.SurveySupervision(ctx, cl, env.Settings.Tenant))
		report.CheckHooks(doctor.SurveyGaps(ctx, cl, env.Settings.Tenant))
		report.CheckOverlaps(doctor.SurveyOverlaps(ctx, cl, env.Settings.Tenant))
		report.CheckStarters(doctor.SurveyWorkloads(ctx, cl, env.Settings.Tenant))
		report.CheckRoles(doctor.SurveySettings(ctx, cl, env.Settings.Tenant))
		notifications := doctor.SurveyNotifications(ctx, cl, env.Settings.Tenant)
		report.CheckNotifications(notifications)
		report.CheckAdminMail(doctor.SurveyAdminMail(ctx, cl, env.Settings.Tenant, notifications, tenant.People))
		report.CheckRestore(doctor.SurveyRestore(ctx, cl, env.Settings.Tenant))
	}
	return tenant.Err
}

func printFindings(env *cmdenv.Env, report *doctor.Report) (doctorView, error) {
	v := doctorView{doctor.OK, report.Count(doctor.Failure), report.Count(doctor.Warning), report.CountSkipped(), report.Findings}
	switch {
	case v.Failures > 0:
		v.Result = doctor.Failure
	case v.Warnings > 0:
		v.Result = doctor.Warning
	}
	if env.Settings.Quiet || env.Settings.Output != "table" {
		return v, env.PrintObject(v)
	}
	// Problems come last, where they stay on the screen.
	w := tabwriter.NewWriter(env.Stdout(), 0, 0, 2, ' ', 0)
	for _, label := range []string{"ok", "SKIP", "WARN", "FAIL"} {
		for _, f := range v.Findings {
			if labelOf(f) != label {
				continue
			}
			fmt.Fprintf(w, "%s\t%s\t%s\t%s\n", label, cmp.Or(f.Addr, f.Node, "-"), f.Check, strings.Join(strings.Fields(f.Message), " "))
			if f.Fix != "" {
				fmt.Fprintf(w, "\t\t\tfix: %s\n", f.Fix)
			}
			if f.Runbook != "" {
				fmt.Fprintf(w, "\t\t\trunbook: docs/runbooks/%s.md\n", f.Runbook)
			}
		}
	}
	fmt.Fprintf(w, "\nfailures: %d, warnings: %d", v.Failures, v.Warnings)
	if v.Skipped > 0 { // otherwise the line stays as scripts know it
		fmt.Fprintf(w, ", skipped: %d", v.Skipped)
	}
	fmt.Fprintln(w)
	return v, w.Flush()
}

func labelOf(f doctor.Finding) string {
	switch {
	case f.Level == doctor.Failure:
		return "FAIL"
	case f.Level == doctor.Warning:
		return "WARN"
	case f.Skipped:
		return "SKIP"
	}
	return "ok"
}
