package sandbox

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/creto-systems/creto/cli/cmdenv"
	"github.com/creto-systems/creto/internal/paging"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	"github.com/creto-systems/creto/sandbox/kind"
	creto "github.com/creto-systems/creto/sdk/go"
)

// flowView is a group of equal egress decisions.
type flowView struct {
	Index       cmdenv.Count   `json:"index"` // of the sample
	Time        cmdenv.Instant `json:"time"`
	Action      string         `json:"action"`
	Host        untrusted      `json:"host"`
	Port        uint32         `json:"port,omitempty"`
	Method      untrusted      `json:"method,omitempty"`
	Secret      string         `json:"secret,omitempty"`
	Outcome     string         `json:"outcome"`
	Policies    []string       `json:"policies,omitempty"`
	PolicyEpoch cmdenv.Count   `json:"policy_epoch" table:"-"`
	Count       cmdenv.Count   `json:"count"`
	Sent        cmdenv.Count   `json:"sent_bytes"`
	Received    cmdenv.Count   `json:"received_bytes"`
}

func (f flowView) QuietID() string { return f.Index.String() }

// listFlows returns all egress decisions of a sandbox, and the number of denials without details.
func listFlows(ctx context.Context, conn *creto.Client, tenant []byte, id uint64) (flows []flowView, omitted uint64, err error) {
	req := &cretov1.ListSandboxSamplesRequest{Tenant: tenant, Claim: id}
	for s, err := range paging.Items(ctx, cretov1.NewSandboxSessionServiceClient(conn).ListSandboxSamples, req, (*cretov1.ListSandboxSamplesResponse).GetSamples) {
		if err != nil {
			return nil, 0, err
		}
		omitted += s.GetOmittedDenials()
		for _, f := range s.GetFlows() {
			flows = append(flows, flowView{
				Index: cmdenv.Count(s.GetIndex()), Time: cmdenv.InstantNs(s.GetTimeNs()), Action: f.GetAction(), Host: untrusted(f.GetHost()),
				Port: f.GetPort(), Method: untrusted(f.GetMethod()), Secret: f.GetSecret(), Outcome: f.GetOutcome(), Policies: f.GetPolicies(),
				PolicyEpoch: cmdenv.Count(f.GetPolicyEpoch()), Count: cmdenv.Count(f.GetCount()), Sent: cmdenv.Count(f.GetSentBytes()),
				Received: cmdenv.Count(f.GetReceivedBytes()),
			})
		}
	}
	return flows, omitted, nil
}

func newLogCmd(env *cmdenv.Env) *cobra.Command {
	return &cobra.Command{
		Use: "log ID", Short: "List a sandbox's egress decisions",
		Long: `List a sandbox's egress decisions and their bytes, oldest first. Nodes report them with each usage
sample, so the newest can be some seconds late. Reading them requires access to event payloads.`,
		Example: "  creto sandbox log 120",
		Args:    cmdenv.ExactArgs("ID"),
		RunE: func(c *cobra.Command, args []string) error {
			id, err := parseID(args[0])
			if err != nil {
				return err
			}
			return env.TenantCall(c.Context(), func(ctx context.Context, conn *creto.Client, tenant []byte) error {
				flows, omitted, err := listFlows(ctx, conn, tenant, id)
				if err != nil {
					return err
				}
				if omitted > 0 {
					defer env.Infof("%d more denials were counted without details", omitted)
				}
				return cmdenv.PrintList(env, flows)
			})
		},
	}
}

const (
	denialsTimeout = 2 * time.Second
	maxDenials     = 5
)

// reportDenials names what was denied to a sandbox that ran one command and has ended, because that
// often explains a failure. It says nothing if it cannot find out quickly.
func (a *agentClient) reportDenials(ctx context.Context, info *cretov1.Sandbox) {
	if info.GetSession().GetDenials() == 0 || a.env.Settings.Output != "table" {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, denialsTimeout)
	defer cancel()
	tenant := a.Tenant()
	flows, _, _ := listFlows(ctx, a.conn, tenant[:], info.GetClaim())
	// Git has shown why a push was refused, and no egress permit would help.
	flows = slices.DeleteFunc(flows, func(f flowView) bool { return slices.Contains(f.Policies, "builtin:push") })
	var denials []string
	for _, f := range flows {
		if text := f.describe(); f.Outcome == kind.FlowDenied && len(denials) < maxDenials && !slices.Contains(denials, text) {
			denials = append(denials, text)
		}
	}
	if len(denials) == 0 {
		return
	}
	a.env.Infof("creto: denied: %s", strings.Join(denials, ", "))
	if network := kind.Network(info.GetSession().GetNetwork()); network != kind.NetworkPolicy {
		a.env.Infof("  hint: the sandbox was created with --network %s", network)
		return
	}
	a.env.Infof("  hint: a policy must permit each action; `creto sandbox log %d` shows the decisions", info.GetClaim())
}

// describe returns the action and its object, such as "egress.request POST example.com:443".
func (f flowView) describe() string {
	host := f.Host.String()
	if f.Port != 0 {
		host += fmt.Sprintf(":%d", f.Port)
	}
	return strings.Join(slices.DeleteFunc([]string{f.Action, f.Secret, f.Method.String(), host}, func(s string) bool { return s == "" }), " ")
}
