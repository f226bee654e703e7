package signing

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/creto-systems/creto/access/change"
	"github.com/creto-systems/creto/access/suites"
	"github.com/creto-systems/creto/cli/cmdenv"
	"github.com/creto-systems/creto/cli/exit"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/adminkinds"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/authz/roles"
	"github.com/creto-systems/creto/nhi/keyfile"
	"github.com/creto-systems/creto/nhi/registry"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	creto "github.com/creto-systems/creto/sdk/go"
)

// Hints for a command that has no key.
const (
	hintAdminLogin = "on a company's cluster, a tenant admin runs `creto login URL --role tenant-admin`, and confirms the change with a passkey"
	hintFinance    = "finance only reads; to change invoices or resolve calls, a person with the billing role runs `creto login URL --role billing`"
	hintRecovery   = "on a cluster from `creto setup`, this needs the recovery file: `creto setup --export DIR` writes its keys, and prints how to use them"
	HintTwoAdmins  = "under the rule of two admins (`two_admins` in the set-up file), admins do this with their logins and passkeys"
	hintProposer   = "to let a workload send changes that an admin confirms, list it under `proposers` in the set-up file"
)

// needResult are the kinds after which a command has more to do, such as to print a secret.
var needResult = []string{
	ledger.KindReadTokenAdd, registry.KindTokenCreate, registry.KindRegister,
	"approver.invite", "channel.test", "inference.reconcile", "invoice.collect", "invoice.issue", "usage.import", "workload.bind",
}

// errSent ends a command whose request was sent with --no-wait.
var errSent = &exit.Failure{Code: exit.OK, Err: errors.New("the change request was sent"), Silent: true}

// SendsRequests reports whether a command's events go to a passkey for confirmation, because it has a
// suitable login and no key. A workload tries that only for `creto apply`.
func SendsRequests(s *cmdenv.Settings, by Role) bool {
	return by != ByAdmin && !HasSigner(s, by) && (slices.ContainsFunc(roles.Sending.Roles(), s.LoginHasRole) || s.AppliesAsWorkload())
}

// Requests makes actors whose events become change requests.
type Requests struct{ *cmdenv.Env }

// requester turns the events of an Actor into change requests.
type requester struct {
	change.Sender
	env     *cmdenv.Env
	active  uint32          // the cluster's feature level
	command context.Context // has no time limit, because a person must confirm
	limit   *time.Timer     // ends the command's own work; nil if that is unbounded

	twoAdmins bool // the sender is an admin, and the tenant has that rule
	saveFirst SaveFunc

	collecting bool
	events     []change.Event
	results    []*creto.Result // of events; Flush fills them in
}

// Act is [Act] for a caller whose events become change requests.
func (env Requests) Act(ctx context.Context, fn func(context.Context, *Actor) error) error {
	return env.CallUnbounded(ctx, func(command context.Context, c *creto.Client) error {
		w, err := env.Actor(command, c)
		if err != nil {
			return err
		}
		ctx, cancel := context.WithCancelCause(command)
		defer cancel(nil)
		w.requester.limit = time.AfterFunc(env.Settings.Timeout, func() { cancel(context.DeadlineExceeded) })
		defer w.requester.limit.Stop()
		err = ExplainAuthority(ctx, env.Env, w, fn(ctx, w))
		if err != nil && errors.Is(context.Cause(ctx), context.DeadlineExceeded) {
			return fmt.Errorf("no answer within %s from %s: %w", env.Settings.Timeout, strings.Join(env.Settings.Addrs, ", "), context.DeadlineExceeded)
		}
		return err
	})
}

// ActorOrSigner returns who acts on a connection that the command has already.
func (env Requests) ActorOrSigner(ctx context.Context, c *creto.Client, by Role) (*Actor, error) {
	if SendsRequests(&env.Settings, by) {
		return env.Actor(ctx, c)
	}
	key, signer, err := Signer(ctx, env.Env, by) // it can ask for a passphrase, so the time limit starts afterwards
	if err != nil {
		return nil, err
	}
	connect, cancel := context.WithTimeout(ctx, env.Settings.Timeout)
	defer cancel()
	return ActAs(connect, env.Env, c, key, signer)
}

// Actor returns an Actor whose events become change requests. It signs with a key of no value, so
// that commands need no second way to build their events. Only the events' contents are sent.
func (env Requests) Actor(command context.Context, c *creto.Client) (*Actor, error) {
	s := &env.Settings
	ctx, cancel := context.WithTimeout(command, s.Timeout)
	defer cancel()
	t, err := cretov1.NewIdentityServiceClient(c).GetTenant(ctx, &cretov1.GetTenantRequest{Tenant: s.Tenant[:]})
	settings := &cretov1.GetChangeSettingsResponse{LargeRequests: true}
	if err == nil && !s.LoginHasRole(roles.Billing) { // that role cannot read them, and needs no second admin
		settings, err = cretov1.NewChangeServiceClient(c).GetChangeSettings(ctx, &cretov1.GetChangeSettingsRequest{Tenant: s.Tenant[:]})
	}
	if code := status.Code(err); s.UsesWorkload() && (code == codes.PermissionDenied || code == codes.NotFound) {
		return nil, exit.UsageError(errNoKey, "pass --agent NAME or --as KEYFILE, or set CRETO_AUTHORITY", hintProposer)
	} else if err != nil {
		return nil, err
	}
	key, err := suites.GenerateKey(ctx, c, s.Tenant, 0)
	if err != nil {
		return nil, err
	}
	id := s.LoginPerson
	if id.IsZero() {
		id = s.Tenant // a workload's events get the name of the admin who confirms them
	}
	r := &requester{env: env.Env, command: command, Sender: change.Sender{
		Conn: c, Tenant: s.Tenant, Seen: t.GetRead().GetTreeSize(), Timeout: s.Timeout, Large: settings.GetLargeRequests(),
	}}
	r.active = t.GetActiveLevel()
	r.twoAdmins = settings.GetTwoAdmins() && s.LoginHasRole(roles.TenantAdmin)
	w := &Actor{Key: keyfile.Key{Role: registry.Human.String(), Tenant: s.Tenant, ID: id}, Signer: key, Client: c, requester: r}
	w.Agent, err = creto.NewAgent(creto.AgentConfig{
		Client: c, Signer: key, ID: id, Tenant: s.Tenant, Link: s.Link, LedgerID: nhi.Digest(t.GetLedgerId()), Submit: r.submit, Observe: w.observe,
	})
	return w, err
}

// Together calls fn, whose events need only one confirmation. Their results are valid, and their
// effects can be read, only after Together or Flush has returned. With a key, it only calls fn.
func (w *Actor) Together(fn func() error) error { return w.collect(fn, true) }

func (w *Actor) collect(fn func() error, strict bool) error {
	r := w.requester
	if r == nil {
		return fn()
	}
	r.collecting = true
	err := fn()
	if r.collecting = false; err != nil {
		r.events, r.results = nil, nil
		return err
	}
	return r.flush(strict)
}

// AtOnce is Together for events that do not depend on each other. The caller finds a refusal in the
// event's result. The results are valid only if AtOnce returns nil.
func (w *Actor) AtOnce(fn func() error) error { return w.collect(fn, false) }

// Flush sends the events that Together has collected so far. It fails if one is refused.
func (w *Actor) Flush() error {
	if w.requester == nil {
		return nil
	}
	return w.requester.flush(true)
}

// submit implements creto.AgentConfig.Submit.
func (r *requester) submit(_ context.Context, req *cretov1.SubmitRequest) ([]*creto.Result, error) {
	events, err := change.EventsOf(req)
	if err != nil {
		return nil, exit.UsageError(err)
	}
	var results []*creto.Result
	for _, e := range events {
		if !ledger.ConfirmableOnRequest(e.Kind) && !(r.twoAdmins && ledger.ConfirmableUnderTwoAdmins(e.Kind)) {
			return nil, needsKey(e.Kind)
		}
		if err := checkConfirmable(e.Kind, r.active); err != nil {
			return nil, err
		}
		results = append(results, change.Pending())
	}
	r.events, r.results = append(r.events, events...), append(r.results, results...)
	if r.collecting {
		return results, nil
	}
	return results, r.flush(false)
}

// checkConfirmable refuses a kind that the cluster would drop after the admin has confirmed it.
func checkConfirmable(kind string, active uint32) error {
	row, _ := adminkinds.Of(kind)
	if uint32(row.Confirmable) <= active {
		return nil
	}
	err := fmt.Errorf("a passkey can confirm %s from feature level %d, but the cluster is at level %d; %w", kind, row.Confirmable, active, change.ErrNotMade)
	return &exit.Failure{Code: exit.Refused, Err: err, Hints: []string{"ask an operator to upgrade every node and run `creto cluster finalize`"}}
}

// needsKey says who can sign a kind that no passkey can confirm.
func needsKey(kind string) error {
	err := fmt.Errorf("%w: a passkey cannot confirm %s; %w", errNoKey, kind, change.ErrNotMade)
	hints := []string{"an agent or a person does this in their own name: pass --agent NAME or --as KEYFILE, or use the console"}
	if strings.HasPrefix(kind, "admin.") || strings.HasPrefix(kind, "identity.") || strings.HasPrefix(kind, "change.") {
		hints = []string{hintRecovery}
	}
	if ledger.ConfirmableUnderTwoAdmins(kind) {
		hints = append(hints, HintTwoAdmins)
	}
	return exit.UsageError(err, hints...)
}

// flush sends the collected events, and fills in their results. Unless strict is set, the caller
// finds a refusal in its result if the node foresaw it, or if it is that of the last event.
func (r *requester) flush(strict bool) error {
	events, results := r.events, r.results
	r.events, r.results = nil, nil
	defer func() { r.saveFirst = nil }()
	if r.limit != nil && r.limit.Stop() {
		defer r.limit.Reset(r.Timeout)
	}
	for {
		err := r.send(events, results, strict)
		foreseen, ok := errors.AsType[*foreseenError](err)
		if !ok {
			return err
		}
		var rest []change.Event
		var pending []*creto.Result
		for i, e := range events {
			switch refusal := foreseen.refusals[i]; {
			case refusal == nil:
				rest, pending = append(rest, e), append(pending, results[i])
			case strict:
				return fmt.Errorf("%w; %w", &creto.RefusedError{Kind: e.Kind, Result: refusal}, change.ErrNotMade)
			default:
				*results[i] = *refusal
			}
		}
		events, results = rest, pending
	}
}

// foreseenError says that a node has turned down a request, because the ledger would refuse some of its events.
type foreseenError struct {
	error
	refusals map[int]*creto.Result // by position; not empty
}

// send is flush without a second attempt. It returns a *foreseenError only if no event was made.
func (r *requester) send(events []change.Event, results []*creto.Result, strict bool) error {
	requests, err := r.Split(events)
	if err != nil {
		return exit.UsageError(err, "divide the input, and run the command for each part")
	}
	if err := r.checkNoWait(events, len(requests)); err != nil {
		return err
	}
	made := 0
	for i, part := range requests {
		if len(requests) > 1 {
			r.env.Infof("This change needs %d confirmations. This is number %d.", len(requests), i+1)
		}
		got, err := r.confirm(part)
		for _, result := range got.Results {
			*results[made] = *result
			if result.Err() == nil {
				made++
			} else if strict || made < len(events)-1 {
				err = &creto.RefusedError{Kind: events[made].Kind, Result: result}
			}
		}
		if err == nil && got.Stopped != "" {
			err = &exit.Failure{Code: exit.Refused, Err: fmt.Errorf("the change request was stopped: %s", got.Stopped)}
		} else if err == nil && len(got.Results) < len(part) {
			err = &exit.Failure{Code: exit.Unavailable, Err: fmt.Errorf("the cluster did not record step %d (%s)", made+1, events[made].Kind)}
		}
		if err != nil && made > 0 {
			// The text stays, but the error must not match change.ErrNotMade.
			cause := strings.ReplaceAll(err.Error(), change.ErrNotMade.Error(), "the rest was not")
			return &exit.Failure{Code: cmdenv.Explain(err).Code, Hints: cmdenv.Explain(err).Hints, Err: fmt.Errorf("%d of %d steps were made: %s", made, len(events), cause)}
		} else if err != nil {
			return err
		}
	}
	return nil
}

func (r *requester) checkNoWait(events []change.Event, requests int) error {
	switch {
	case !r.env.Settings.NoWait:
		return nil
	case requests > 1:
		return exit.UsageError(fmt.Errorf("--no-wait: this change has %d steps and needs %d confirmations, one after the other; %w",
			len(events), requests, change.ErrNotMade), "run it without --no-wait")
	case needsResult(events):
		return ErrMustWait
	}
	return nil
}

func needsResult(events []change.Event) bool {
	return slices.ContainsFunc(events, func(e change.Event) bool { return slices.Contains(needResult, e.Kind) })
}

// ErrMustWait refuses --no-wait for a command that would lose a secret or leave its work unfinished.
var ErrMustWait = exit.UsageError(fmt.Errorf("--no-wait: this command has more to do after the confirmation; %w", change.ErrNotMade), "run it without --no-wait")

// requestView is a change request that was sent. JSON names are a contract.
type requestView struct {
	ID      cmdenv.Count   `json:"change_request"`
	URL     string         `json:"url"`
	Code    string         `json:"code,omitempty"`
	Expires cmdenv.Instant `json:"expires"`
}

func (v requestView) QuietID() string { return v.ID.String() }

// wasMade reports whether the ledger has accepted all of a request's steps.
func wasMade(o change.Outcome, steps int) bool {
	return o.Stopped == "" && len(o.Results) == steps && !slices.ContainsFunc(o.Results, func(r *creto.Result) bool { return r.Err() != nil })
}

// confirm sends one request, says how to confirm it, and returns its results.
func (r *requester) confirm(events []change.Event) (none change.Outcome, _ error) {
	sent, err := r.Send(r.command, events)
	if refusals := change.Refusals(err, len(events)); len(refusals) > 0 {
		return none, &foreseenError{errors.New(status.Convert(err).Message()), refusals}
	}
	if code := status.Code(err); code == codes.FailedPrecondition || code == codes.InvalidArgument {
		return none, &exit.Failure{Code: exit.Refused, Err: fmt.Errorf("%s; %w", status.Convert(err).Message(), change.ErrNotMade)}
	} else if err != nil {
		return none, err
	}
	if sent.GetCode() != "" {
		r.env.Infof("Confirm with your passkey and the code %s: %s", sent.GetCode(), sent.GetUrl())
	} else {
		r.env.Infof("A tenant admin must confirm this change: %s", sent.GetUrl())
	}
	if r.env.Settings.NoWait {
		if err := r.env.PrintObject(requestView{cmdenv.Count(sent.GetId()), sent.GetUrl(), sent.GetCode(), cmdenv.InstantNs(sent.GetExpiresNs())}); err != nil {
			return none, err
		}
		return none, errSent
	}
	var bar *cmdenv.Progress
	r.Progress = func(made, total uint64) {
		if bar == nil {
			r.env.Infof("The cluster is recording %d steps. It continues if this command ends.", total)
			bar = r.env.Progress("recording", "steps")
		}
		bar.Set(made, total)
	}
	outcome, err := r.await(sent, events)
	bar.Done()
	switch {
	case err == nil:
		by := outcome.ConfirmedBy
		if outcome.FirstAdmin != "" {
			by = outcome.FirstAdmin + " and " + by
		}
		if wasMade(outcome, len(events)) { // otherwise the command reports the refusal
			r.env.Infof("Confirmed by %s.", by)
		}
		r.env.ForgetNames()
	case errors.Is(err, change.ErrLeft): // await has explained it
	case r.command.Err() != nil: // the root prints only that the command was interrupted
		r.env.Infof("%s", strings.TrimSuffix(err.Error(), ": "+context.Canceled.Error()))
	case errors.Is(err, change.ErrNotMade):
		err = &exit.Failure{Code: exit.Refused, Err: err, Hints: []string{"to send the change again, repeat the command"}}
	}
	return outcome, err
}
