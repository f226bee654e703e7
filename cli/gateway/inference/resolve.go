package inference

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"strings"

	"github.com/spf13/cobra"

	"github.com/creto-systems/creto/cli/cmdenv"
	"github.com/creto-systems/creto/cli/exit"
	"github.com/creto-systems/creto/cli/signing"
	"github.com/creto-systems/creto/evidence/modelcall"
	"github.com/creto-systems/creto/meter/genai"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/meter/money"
	creto "github.com/creto-systems/creto/sdk/go"
)

// maxAnswer bounds the file of --answer, in bytes.
const maxAnswer = 16 << 20

type resolvedView struct {
	ID       cmdenv.Count `json:"id"`
	Index    cmdenv.Count `json:"index"` // of the inference.resolve event
	Agent    string       `json:"agent" table:"identity"`
	Model    string       `json:"model"`
	MaxCost  string       `json:"max_cost"`
	Cost     string       `json:"cost"`
	Currency string       `json:"currency"`
}

func (v resolvedView) QuietID() string { return v.Index.String() }

type resolveOptions struct {
	modelcall.Resolution
	unbilled bool
	answer   string
	dims     []string
	response []byte // the text of answer
}

func newResolveCmd(env *cmdenv.Env) *cobra.Command {
	var o resolveOptions
	var many selection
	c := &cobra.Command{
		Use: "resolve [ID [METER=N…]]", Short: "End unresolved model calls and release their holds",
		Long: `State what an unresolved call used, with exactly one of:

  --unbilled      the provider did not charge for the call
  --reserved      charge the whole hold: the maximum cost, input tokens and output tokens
  --reported      charge the counts that the provider sent before the call broke off; they usually
                  lack the output, which METER=N arguments can add
  METER=N…        the provider's token counts
  --answer FILE   the provider's response, including its usage

Counts are priced with the price book of the reservation, and charged to the budget period in which
the call began. The call's evidence shows that it was resolved by hand. With --reserved, cost queries
and invoices price the tokens at standard rates, which can be less than the budget was charged.

Without an ID, the command resolves every unresolved call that matches all of --deployment, --status,
--since, --until, --session and --agent, or with --all every unresolved call. It takes --unbilled,
--reserved or --reported, and prints the totals of each deployment. It never ends a running call.
Without --gateway-dead, it also skips the calls of a gateway that has been silent for less than
2 minutes, because that gateway may still settle them. If it is interrupted, run it again. --agent
is a filter only without an ID; with an ID it selects the signer.

The tenant's authority, a tenant admin or a person with the billing role signs, or with --as an
identity whose delegation names inference.resolve.`,
		Example: `  creto inference resolve 42 --unbilled --reason "not on the provider's bill"
  creto inference resolve 42 llm_tokens_input=1200 llm_tokens_output=85
  creto inference resolve 42 --reported llm_tokens_output=85
  creto inference resolve 42 --reserved
  creto inference resolve --deployment openai --status 502,504 --since 2h --unbilled --dry-run
  creto inference resolve --all --reserved`,
		Args: many.checkArgs,
		RunE: func(c *cobra.Command, args []string) error {
			if o.Reported && len(args) < 2 {
				env.Infof("warning: reported counts usually lack the output; to charge it, pass a call's ID and %s=N", kind.TokensOutput)
			}
			if len(args) == 0 {
				return resolveSelection(c.Context(), env, &many, &o)
			}
			id, err := cmdenv.ParseIndex("call", args[0])
			if err != nil {
				return err
			}
			if err := o.readUsage(c.Context(), env, args[1:]); err != nil {
				return err
			}
			return signing.Act(c.Context(), env, signing.ByAuthority, func(ctx context.Context, w *signing.Actor) error {
				return callError(id, resolve(ctx, env, w, id, &o))
			})
		},
	}
	f := c.Flags()
	f.BoolVar(&o.unbilled, "unbilled", false, "charge nothing")
	f.BoolVar(&o.Reserved, "reserved", false, "charge the whole hold")
	f.BoolVar(&o.Reported, "reported", false, "charge the counts that the provider reported")
	f.StringVar(&o.answer, "answer", "", "read token counts from a provider response in this file (- for stdin)")
	f.StringArrayVar(&o.dims, "dim", nil, "NAME=VALUE that selects a price, such as service_tier=priority (repeatable)")
	f.BoolVar(&o.Force, "force", false, "resolve a call that may still be running, or charge more than it reserved")
	many.flags(c)
	f.BoolVar(&many.all, "all", false, "resolve every unresolved call")
	f.BoolVar(&many.gatewayDead, "gateway-dead", false, "also select the calls of a gateway that fell silent in the last 2 minutes")
	f.BoolVar(&many.dryRun, "dry-run", false, "show what a selection would resolve, and change nothing")
	cmdenv.ReasonFlag(c, &o.Reason)
	return c
}

// readUsage checks the choice of flags, and reads the arguments and the file of --answer.
func (o *resolveOptions) readUsage(ctx context.Context, env *cmdenv.Env, counts []string) (err error) {
	choices := 0
	for _, given := range []bool{o.unbilled, o.Reserved, len(counts) > 0 || o.Reported, o.answer != ""} {
		if given {
			choices++
		}
	}
	if choices != 1 {
		return exit.UsageError(errors.New("pass exactly one of --unbilled, --reserved, METER=N arguments and --answer; or --reported, alone or with METER=N"))
	}
	if len(o.dims) > 0 && (o.unbilled || o.Reserved) {
		return exit.UsageError(errors.New("--dim requires METER=N arguments, --reported or --answer"))
	}
	if o.Usage, err = env.ParseQuantities(ctx, counts); err != nil {
		return err
	}
	if o.answer != "" {
		if o.response, err = env.ReadText(o.answer, maxAnswer); err != nil {
			return exit.LocalError(fmt.Errorf("read --answer: %w", err))
		}
	}
	o.Dims = make(map[string]string)
	for _, dim := range o.dims {
		name, value, ok := strings.Cut(dim, "=")
		if !ok || name == "" || name == kind.DimModel || name == kind.DimProvider {
			return exit.UsageError(fmt.Errorf("--dim %q: pass NAME=VALUE for a dimension other than model and provider", dim))
		}
		o.Dims[name] = value
	}
	return nil
}

// readResponse fills in the usage and dimensions of --answer. The meaning of some counts depends on
// the call's model.
func (o *resolveOptions) readResponse(model string) error {
	if o.answer == "" {
		return nil
	}
	call, err := genai.ParseResponseFor(o.response, model)
	if err == nil && len(call.Quantities()) == 0 {
		err = errors.New("all token counts are zero")
	}
	if err != nil {
		return exit.UsageError(fmt.Errorf("%s: %w", cmdenv.InputName(o.answer), err), "pass the provider's JSON response with its usage field, METER=N arguments or --unbilled")
	}
	dims := map[string]string{kind.DimPromptAbove: ""} // the response decides the prompt size
	for _, d := range call.Dims() {
		dims[d.Name] = d.Value
	}
	maps.Copy(dims, o.Dims) // --dim takes precedence
	o.Usage, o.Dims = call.Quantities(), dims
	return nil
}

func resolve(ctx context.Context, env *cmdenv.Env, w *signing.Actor, id uint64, o *resolveOptions) error {
	call, err := modelcall.GetOpen(ctx, w.Client, w.Tenant(), id)
	if err != nil {
		return err
	}
	if err := o.readResponse(call.GetModel()); err != nil {
		return err
	}
	p, err := modelcall.PlanCall(ctx, w.Client, w.Tenant(), call, o.Resolution)
	if err != nil {
		return err
	}
	raw, err := p.Body.Encode()
	if err != nil {
		return exit.UsageError(err)
	}
	result, err := w.Do(ctx, kind.CallResolve, raw, creto.WithAccount(p.Account()))
	if err != nil {
		return err
	}
	return env.PrintObject(resolvedView{
		ID: cmdenv.Count(id), Index: cmdenv.Count(result.Index), Agent: cmdenv.IDOf(call.GetAgent()), Model: call.GetModel(),
		MaxCost: call.GetMaxCost(), Cost: money.Amount(p.Body.Cost).String(), Currency: call.GetCurrency(),
	})
}
