package approval

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/creto-systems/creto/cli/cmdenv"
	"github.com/creto-systems/creto/cli/exit"
	"github.com/creto-systems/creto/cli/signing"
	meterkind "github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/oversight/kind"
	creto "github.com/creto-systems/creto/sdk/go"
)

type votedView struct {
	Request  cmdenv.Count `json:"request_id"`
	Decision string       `json:"decision"`
	Counted  bool         `json:"counted"`
	State    string       `json:"state"`
}

func (v votedView) QuietID() string { return v.State }

// ballotView is one row of a decision on several requests.
type ballotView struct {
	votedView
	Refused string `json:"refused,omitempty"`
}

func (v ballotView) QuietID() string { return cmp.Or(v.Refused, v.State) }

var errActionDigest = &exit.Failure{Code: exit.Refused, Err: errors.New("the request's action does not match --action-digest")}

const voteHelp = `

The command shows the request, asks for confirmation, and signs with your own key (--as). It first
verifies the request's signature, checks the displayed action and the agent's comments against
what was signed, and computes the digest for the vote locally. It fails on any mismatch. If the
agent used a token, the signature is a node's. The agent's reason and the names shown after IDs
are not verified. A request whose arguments were erased cannot be approved.

--yes skips the confirmation. --action-digest also skips it, and votes only if the request is
for exactly that action.`

// voteOptions are the options of every command that casts a vote.
type voteOptions struct {
	creto.Decision
	verb, digest string
	yes          bool
}

func (o *voteOptions) addFlags(c *cobra.Command) *cobra.Command {
	if o.Choice != kind.Respond {
		c.Flags().StringVar(&o.Reason, "reason", "", "reason for the vote; stored outside the log so that it can be erased")
	}
	c.Flags().StringVar(&o.digest, "action-digest", "", "vote only if the action has this digest")
	c.Flags().BoolVar(&o.yes, "yes", false, "skip the confirmation")
	return c
}

func newApprovalVoteCmd(env *cmdenv.Env, verb string, choice kind.Choice) *cobra.Command {
	o := &voteOptions{verb: verb, Decision: creto.Decision{Choice: choice}}
	title := strings.ToUpper(verb[:1]) + verb[1:]
	c := &cobra.Command{
		Use: verb + " REQUEST...", Short: title + " requests",
		Long: title + ` up to 50 requests. With several, the output has a result for each, and the exit code is 2
if any vote was refused. The other votes are still cast, unless you pass --atomic.` + voteHelp,
		Example: "  creto approval " + verb + " 120 --as ada\n  creto approval " + verb + " 120 121 --as ada --yes --reason 'checked with finance'",
		Args:    cmdenv.MinOneArg("REQUEST"),
		RunE:    func(c *cobra.Command, args []string) error { return o.run(c.Context(), env, args) },
	}
	c.Flags().BoolVar(&o.Atomic, "atomic", false, "cast no vote unless all of them count")
	return o.addFlags(c)
}

func newEditCmd(env *cmdenv.Env) *cobra.Command {
	o := &voteOptions{verb: "edit", Decision: creto.Decision{Choice: kind.Edit}}
	var params string
	c := &cobra.Command{
		Use: "edit REQUEST", Short: "Suggest other parameters for a request",
		Long: `Suggest other parameters. They replace all of the request's parameters. The vote counts as a
denial. The agent can then request the suggested action, and policy runs again.` + voteHelp,
		Example: `  creto approval edit 120 --params '{"amount":40000}' --as ada --reason 'first installment only'`,
		Args:    cmdenv.ExactArgs("REQUEST"),
		RunE: func(c *cobra.Command, args []string) (err error) {
			if params == "" {
				return exit.UsageError(errors.New("--params is required"))
			}
			if o.Parameters, err = readArguments(env, params); err != nil {
				return err
			}
			return o.run(c.Context(), env, args)
		},
	}
	c.Flags().StringVar(&params, "params", "", "suggested parameters as a JSON object or @FILE")
	return o.addFlags(c)
}

func newRespondCmd(env *cmdenv.Env) *cobra.Command {
	o := &voteOptions{verb: "respond", Decision: creto.Decision{Choice: kind.Respond}}
	return o.addFlags(&cobra.Command{
		Use: "respond REQUEST TEXT", Short: "End a request with feedback or an answer",
		Long: `Send the agent feedback instead of an approval, or answer its "ask" request. The vote counts as
a denial. To keep the request open, use "creto approval comment".` + voteHelp,
		Example: "  creto approval respond 120 'Use the framework contract instead' --as ada",
		Args:    cmdenv.ExactArgs("REQUEST", "TEXT"),
		RunE: func(c *cobra.Command, args []string) error {
			if o.Reason = args[1]; strings.TrimSpace(o.Reason) == "" {
				return errEmptyText
			}
			return o.run(c.Context(), env, args[:1])
		},
	})
}

func newBreakGlassCmd(env *cmdenv.Env) *cobra.Command {
	o := &voteOptions{verb: "break-glass", Decision: creto.Decision{Choice: kind.BreakGlass}}
	return o.addFlags(&cobra.Command{
		Use: "break-glass REQUEST", Short: "Approve a request alone in an emergency",
		Long: `Approve a request without its quorum or hold period. Every chain of the request must list you
under break_glass. Another person must run "creto approval review" before you can do it again.` + voteHelp,
		Example: "  creto approval break-glass 120 --as ada --reason 'incident 4711'",
		Args:    cmdenv.ExactArgs("REQUEST"),
		RunE: func(c *cobra.Command, args []string) error {
			if strings.TrimSpace(o.Reason) == "" {
				return exit.UsageError(errors.New("--reason is required"))
			}
			return o.run(c.Context(), env, args)
		},
	})
}

func (o *voteOptions) run(parent context.Context, env *cmdenv.Env, args []string) error {
	if usesLogin(env) && !signing.HasSigner(&env.Settings, signing.ByActor) {
		return decideInConsole(parent, env, args)
	}
	ids, err := resolveRequests(parent, env, args)
	if err != nil {
		return err
	}
	return asPerson(parent, env, signing.ByActor, func(ctx context.Context, w *signing.Actor) error {
		if w.Key.Role != "human" {
			return exit.UsageError(fmt.Errorf("only humans can vote; this key has the role %s", w.Key.Role), "select a human with --as")
		}
		var questions []*creto.Question
		for i, id := range ids {
			q, err := o.present(ctx, env, w, id, args[i])
			switch {
			case err == nil:
				questions = append(questions, q)
			case len(ids) == 1:
				return err
			case o.Atomic || !creto.NotFound(err) || len(questions) == 0 && i == len(ids)-1:
				return fmt.Errorf("no vote was cast: request %d: %w", id, err)
			}
		}
		if err := o.confirm(parent, env, len(questions)); err != nil {
			return err
		}
		// The time at the prompt does not count against --timeout.
		ctx, cancel := context.WithTimeout(parent, env.Settings.Timeout)
		defer cancel()
		results, err := w.Decide(ctx, o.Decision, questions...)
		if err != nil {
			return err
		}
		return o.print(env, ids, questions, results)
	})
}

func resolveRequests(ctx context.Context, env *cmdenv.Env, args []string) ([]uint64, error) {
	if len(args) > kind.MaxBallots {
		return nil, exit.UsageError(fmt.Errorf("got %d requests; one decision covers at most %d", len(args), kind.MaxBallots))
	}
	var ids []uint64
	for _, arg := range args {
		id, err := resolveRequest(ctx, env, arg)
		if err != nil {
			return nil, err
		}
		if slices.Contains(ids, id) {
			return nil, exit.UsageError(fmt.Errorf("request %d is listed twice", id))
		}
		ids = append(ids, id)
	}
	return ids, nil
}

// present verifies a request and shows it on stderr. typed is how the user named it.
func (o *voteOptions) present(ctx context.Context, env *cmdenv.Env, w *signing.Actor, id uint64, typed string) (*creto.Question, error) {
	q, err := question(ctx, env, w, id)
	if err != nil {
		return nil, err
	}
	if err := checkShortCode(typed, q); err != nil {
		return nil, err
	}
	if o.digest != "" && o.digest != cmdenv.HexHash(q.ActionDigest) {
		return nil, errActionDigest
	}
	if err := checkDecision(o.Decision, q); err != nil {
		return nil, err
	}
	v, err := describe(ctx, w.Client, w.Tenant(), q.Detail, &q.Body.Reasoning)
	if err != nil {
		return nil, err
	}
	v.Run, v.Supersedes, v.SignedBy = q.Body.Action.Run, cmdenv.Count(q.Body.Supersedes), "the agent's key"
	if !q.Node.IsZero() {
		v.SignedBy = fmt.Sprintf("node %s, for the agent's token", q.Node)
	}
	if !q.EscalationsUnchecked && len(q.Detail.GetRestores()) == 0 { // show what was verified, not the server's list
		v.EarlyEscalations = cmdenv.Map(q.EarlyEscalations, func(e creto.EarlyEscalation) escalationView {
			return escalationView{e.Chain, e.Step, cmdenv.InstantNs(e.Time), undeliverable, cmdenv.Count(e.Report)}
		})
	}
	fmt.Fprintln(env.Err, cmdenv.Visible(v.text(env)))
	if q.EscalationsUnchecked {
		env.Infof("warning: a step ended before its timeout; its cause was not checked, because it was pruned or your role cannot read it")
	}
	if q.CommentsUnchecked {
		env.Infof("warning: your role cannot read addenda, so the agent's comments were not checked against the log")
	}
	return q, nil
}

// print shows one result for each of ids. Those without a question do not exist.
func (o *voteOptions) print(env *cmdenv.Env, ids []uint64, questions []*creto.Question, results []kind.BallotResult) error {
	var rows []ballotView
	refused := 0
	for _, id := range ids {
		result := kind.BallotResult{Refused: kind.ReasonNoRequest}
		if i := slices.IndexFunc(questions, func(q *creto.Question) bool { return q.Statement.Request == id }); i >= 0 {
			result = results[i]
		}
		row := ballotView{votedView{Request: cmdenv.Count(id), Decision: o.Choice.String(), Counted: result.Counted}, string(result.Refused)}
		if result.Refused == "" {
			row.State = result.State.String()
		} else {
			refused++
		}
		rows = append(rows, row)
	}
	if len(rows) == 1 {
		return env.PrintObject(rows[0].votedView)
	}
	if err := cmdenv.PrintList(env, rows); err != nil || refused == 0 {
		return err
	}
	return &exit.Failure{Code: exit.Refused, Err: fmt.Errorf("%d of %d votes were refused", refused, len(rows))}
}

// question returns what a request asks, after holding what the server shows against what the agent signed.
func question(ctx context.Context, env *cmdenv.Env, w *signing.Actor, id uint64) (*creto.Question, error) {
	q, err := w.CheckApproval(ctx, id)
	if _, differs := errors.AsType[*creto.MismatchError](err); differs {
		// A person's budget request has no signature of theirs to check.
		if r, _ := creto.DescribeApproval(ctx, w.Client, w.Tenant(), id); r.GetDetail().GetAction().GetOperation() == meterkind.Raise && len(r.GetDetail().GetApproval().GetPolicies()) == 0 {
			return nil, exit.LocalError(fmt.Errorf("request %d is a person's budget request", id), "decide it in the console: "+r.GetDetail().GetConsoleUrl())
		}
	}
	return q, mismatchFailure(err)
}

// confirm asks before a vote on n requests, unless a flag skips that.
func (o *voteOptions) confirm(ctx context.Context, env *cmdenv.Env, n int) error {
	if o.yes || o.digest != "" {
		return nil
	}
	in, ok := env.In.(*os.File)
	if !ok || !cmdenv.IsTerminal(in) {
		return exit.UsageError(errors.New("cannot ask for confirmation: no terminal"), "pass --yes, or --action-digest to vote on one specific action")
	}
	what := "this request"
	if n > 1 {
		what = fmt.Sprintf("these %d requests", n)
	}
	answer, err := env.Ask(ctx, in, fmt.Sprintf("To %s %s with your key, type %q: ", o.verb, what, o.verb), false)
	if ctx.Err() != nil {
		return ctx.Err()
	}
	if err != nil || strings.TrimSpace(answer) != o.verb {
		return &exit.Failure{Code: exit.Local, Err: errors.New("not confirmed; no vote was cast")}
	}
	return nil
}
