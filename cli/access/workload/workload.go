// Package workload implements the commands that bind workloads to agents for token exchange.
package workload

import (
	"context"
	"strings"

	"github.com/spf13/cobra"

	"github.com/creto-systems/creto/access/workload"
	"github.com/creto-systems/creto/cli/cmdenv"
	"github.com/creto-systems/creto/cli/exit"
	"github.com/creto-systems/creto/cli/signing"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	creto "github.com/creto-systems/creto/sdk/go"
)

// NewWorkloadCmd returns the "workload" command.
func NewWorkloadCmd(env *cmdenv.Env) *cobra.Command {
	return cmdenv.Group("workload", "Let workloads exchange their JWTs for an agent's tokens",
		`A binding lets a workload, such as a Kubernetes pod or a GitHub Actions job, exchange the JWT from its
platform for a token of one agent. Such a token lasts at most an hour.`,
		newBindCmd(env), newListCmd(env), newStartersCmd(env), newUnbindCmd(env))
}

type bindingView struct {
	Name      string            `json:"name"`
	Agent     string            `json:"agent" table:"identity"`
	Issuer    string            `json:"issuer"`
	Audience  string            `json:"audience"`
	Match     string            `json:"match"` // the subject and claims, for people
	Subject   string            `json:"subject,omitempty" table:"-"`
	Claims    map[string]string `json:"claims,omitempty" table:"-"`
	Link      string            `json:"link_id" table:"-"`
	Account   string            `json:"account,omitempty" table:"-"`
	Kinds     []string          `json:"kinds" table:"-"`
	Index     cmdenv.Count      `json:"index" table:"-"`
	CreatedBy string            `json:"created_by" table:"identity"`
	Problem   string            `json:"problem,omitempty"`
}

func (b bindingView) QuietID() string { return b.Name }

func viewOf(b *cretov1.WorkloadBinding) bindingView {
	match := []string{b.GetSubject()}
	for _, name := range cmdenv.SortedKeys(b.GetClaims()) {
		match = append(match, name+"="+b.GetClaims()[name])
	}
	return bindingView{
		Name: b.GetName(), Agent: cmdenv.IDOf(b.GetAgent()), Issuer: b.GetIssuer(), Audience: b.GetAudience(),
		Match: strings.TrimSpace(strings.Join(match, " ")), Subject: b.GetSubject(), Claims: b.GetClaims(),
		Link: cmdenv.HashOf(b.GetLinkId()), Account: cmdenv.IDOf(b.GetAccount()), Kinds: b.GetActions(),
		Index: cmdenv.Count(b.GetIndex()), CreatedBy: cmdenv.IDOf(b.GetCreatedBy()), Problem: b.GetProblem(),
	}
}

func fetchPage(ctx context.Context, client *creto.Client, tenant []byte, size uint32, cursor string) ([]bindingView, string, error) {
	r, err := cretov1.NewWorkloadServiceClient(client).ListWorkloadBindings(ctx,
		&cretov1.ListWorkloadBindingsRequest{Tenant: tenant, PageSize: size, Cursor: cursor})
	return cmdenv.Map(r.GetBindings(), viewOf), r.GetNextCursor(), err
}

func newListCmd(env *cmdenv.Env) *cobra.Command {
	var limit uint32
	c := &cobra.Command{
		Use: "list", Short: "List bindings", Args: cmdenv.NoArgs,
		Long:    `List bindings by name. "problem" says why a binding cannot issue tokens now.`,
		Example: "  creto workload list\n  creto workload list -o jsonl",
		RunE: func(c *cobra.Command, _ []string) error {
			return env.TenantCall(c.Context(), func(ctx context.Context, client *creto.Client, tenant []byte) error {
				return cmdenv.PrintPages(env, limit, func(size uint32, cursor string) ([]bindingView, string, error) {
					return fetchPage(ctx, client, tenant, size, cursor)
				})
			})
		},
	}
	c.Flags().Uint32Var(&limit, "limit", 0, "maximum number of bindings (default: all)")
	return c
}

func newUnbindCmd(env *cmdenv.Env) *cobra.Command {
	return &cobra.Command{
		Use: "unbind NAME", Short: "Delete a binding and end its tokens",
		Long: `Delete a binding. The tokens that it issued stop working at once. The agent and its other tokens
remain. Signed by the tenant's authority or a registrar.`,
		Example: "  creto workload unbind reports",
		Args:    cmdenv.ExactArgs("NAME"),
		RunE: func(c *cobra.Command, args []string) error {
			body, err := (&workload.UnbindBody{Name: args[0]}).Encode()
			if err != nil {
				return exit.UsageError(err)
			}
			return signing.Do(c.Context(), env, signing.ByAuthority, workload.KindUnbind, body)
		},
	}
}
