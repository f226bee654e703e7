package approval

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strings"

	"github.com/creto-systems/creto/access/names"
	"github.com/creto-systems/creto/cli/cmdenv"
	"github.com/creto-systems/creto/cli/exit"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/oversight/approvalapi"
	"github.com/creto-systems/creto/oversight/display"
	"github.com/creto-systems/creto/oversight/kind"
	"github.com/creto-systems/creto/oversight/mask"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	creto "github.com/creto-systems/creto/sdk/go"
)

const (
	// maxInlineArguments is the most bytes of erasable arguments on one line of a request.
	maxInlineArguments = 4096
	// argumentsPageSize bounds the memory of a list that includes arguments.
	argumentsPageSize = 50
)

// setArguments checks erasable arguments against their digest and makes them the view's parameters.
func (v *approvalView) setArguments(d *cretov1.ApprovalDetail) error {
	if v.ArgumentsDigest == "" {
		return nil
	}
	arguments, err := creto.ApprovalArguments(d)
	if err != nil {
		return mismatchFailure(err)
	}
	switch v.ArgumentsErased = arguments == nil; {
	case d.GetArgumentsMasked():
		v.Parameters, v.ArgumentsMasked, v.unchecked = arguments, true, true
	case !v.ArgumentsErased:
		v.setExactParameters(arguments)
	}
	return nil
}

// setExactParameters masks what a node gives unmasked: plain parameters, and the arguments of the caller's
// own agent, whose token a login has.
func (v *approvalView) setExactParameters(exact []byte) {
	masked := mask.Arguments(exact)
	v.Parameters, v.ArgumentsMasked = masked.Data, masked.Changed
}

// mismatchFailure gives a *creto.MismatchError, or a request from a newer release, its exit code and
// hint. It returns other errors as they are.
func mismatchFailure(err error) error {
	if verify.IsNewerFormat(err) {
		return &exit.Failure{Code: exit.Malformed, Err: err, Hints: []string{"this request needs a newer version of creto; upgrade it, or use the console"}}
	}
	if e, ok := errors.AsType[*creto.MismatchError](err); ok {
		return &exit.Failure{Code: exit.Signature, Err: err, Hints: []string{e.Hint()}}
	}
	return err
}

// printsParameters reports whether the output format of a list includes parameters.
func printsParameters(env *cmdenv.Env) bool {
	return !env.Settings.Quiet && env.Settings.Output != "table"
}

// listRow returns a listed request. Lists lack erasable arguments, so it fetches those if the output needs them.
func listRow(ctx context.Context, env *cmdenv.Env, cl *creto.Client, tenant nhi.ID, p *cretov1.Approval) (approvalView, error) {
	v := approvalOf(p)
	isTable := env.Settings.Output == "table" && !env.Settings.Quiet
	// A login cannot look up a colleague's agent, but the request names it.
	lacksName := isTable && usesLogin(env) && env.Label(names.Identity, v.Agent) == v.Agent
	canWaitInRun := isTable && v.ArgumentsDigest != "" && p.GetDeadlineNs() != 0
	needsArguments := v.ArgumentsDigest != "" && printsParameters(env)
	if !lacksName && !canWaitInRun && !needsArguments && (env.Settings.Quiet || !canBeVoid(p)) {
		return v, nil
	}
	// On failure the row stays as listed, unless it lacks its arguments.
	r, err := creto.DescribeApproval(ctx, cl, tenant, p.GetRequestId())
	if v.Voided = r.GetDetail().GetVoided(); v.Voided && isTable {
		v.State = "voided"
	}
	if lacksName || canWaitInRun {
		v.Deadline = cmdenv.InstantNs(approvalapi.RunDeadline(r.GetDetail().GetRunDeadlineNs()).Limit(p.GetDeadlineNs()))
	}
	if lacksName {
		v.Agent = cmp.Or(r.GetDetail().GetNames()[v.Agent], v.Agent)
	}
	if !needsArguments {
		return v, nil
	}
	if err != nil {
		return v, err
	}
	r.GetDetail().Approval = p // so that the arguments are checked against the digests that are printed
	err = v.setArguments(r.GetDetail())
	return v, err
}

// canBeVoid reports whether a request is in a state that a void one can have.
func canBeVoid(p *cretov1.Approval) bool {
	switch state, _ := kind.ParseState(p.GetState()); state {
	case kind.StatePending, kind.StateApproved, kind.StateExpired, kind.StateLapsed:
		return true
	}
	return false
}

// parameterLines returns the lines that show a request's parameters or a suggestion. Long arguments
// are abbreviated there, and whole has them for printing above the request, where they do not push
// its other lines off the screen.
func (v approvalView) parameterLines(name string, object json.RawMessage) (lines []string, whole string) {
	if v.ArgumentsDigest == "" || len(object) <= maxInlineArguments {
		return []string{display.Line(string(object))}, ""
	}
	lines = append([]string{fmt.Sprintf("%d bytes, abbreviated here and printed in full above", len(object))}, display.Abbreviate(object)...)
	for i := range lines {
		lines[i] = display.Line(lines[i])
	}
	whole = fmt.Sprintf("%s of request %d:\n%s\n\n", name, v.Request, strings.Join(display.PlainLines(display.Indent(object)), "\n"))
	for _, b := range display.Blocks(object) {
		whole += fmt.Sprintf("%s (%s):\n| %s\n\n", b.Name, b.Size, strings.Join(b.Lines, "\n| "))
	}
	return lines, whole
}

// readArguments reads a JSON object, or @FILE, as canonical JSON. Numbers stay as they are written.
func readArguments(env *cmdenv.Env, text string) (json.RawMessage, error) {
	raw := []byte(text)
	if name, ok := strings.CutPrefix(text, "@"); ok {
		var err error
		if raw, err = env.ReadJSON(name, 8*kind.MaxArguments); err != nil {
			return nil, exit.LocalError(fmt.Errorf("read parameters: %w", err))
		}
	}
	if len(raw) == 0 {
		return nil, exit.UsageError(errors.New("parameters are not a JSON object: they are empty"))
	}
	params, err := kind.CanonicalArguments(raw)
	if invalid, ok := errors.AsType[*kind.InvalidError](err); ok {
		return nil, exit.UsageError(errors.New("parameters " + invalid.Reason))
	}
	return params, err
}

// checkDecision refuses, before the confirmation, a decision that the request's parameters rule out.
func checkDecision(d creto.Decision, q *creto.Question) error {
	if err := q.CheckDecision(d); errors.Is(err, creto.ErrArgumentsErased) {
		return &exit.Failure{Code: exit.Refused, Err: err}
	} else if err != nil {
		return exit.UsageError(err)
	}
	return nil
}
