package cmdenv

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"google.golang.org/genproto/googleapis/rpc/errdetails"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/creto-systems/creto/access/agents"
	"github.com/creto-systems/creto/access/names"
	"github.com/creto-systems/creto/access/suites"
	"github.com/creto-systems/creto/cli/exit"
	"github.com/creto-systems/creto/ledger/verify"
	oversight "github.com/creto-systems/creto/oversight/kind"
	creto "github.com/creto-systems/creto/sdk/go"
	"github.com/creto-systems/creto/server/readyfile"
)

// exitCodes is the one table of exit codes; docs/reference/exit-codes.md is written from it.
var exitCodes = []struct {
	code    int
	name    string
	meaning string
	next    string
}{
	{exit.OK, "ok", "Success. A command that verifies, compares or tests has checked its subject and found it right.", ""},
	{exit.Local, "local", "Invalid argument, name, configuration or local file.", "Correct it; `--help` shows examples."},
	{exit.Refused, "refused", "The request was permanently refused.", "Fix the reported cause; retrying unchanged will not help."},
	{exit.NotFound, "not-found", "The object does not exist, or the caller may not see it.", "Check the id, and that token or certificate belong to this tenant."},
	{exit.Quota, "quota", "A quota is exhausted or a mailbox is full; the error says which.", "Wait for the period to end, ask for less, or raise the limit."},
	{exit.Approval, "approval", "An approval was denied, has expired, was cancelled or is already used.", "Ask again with a new request."},
	{exit.Unavailable, "unavailable", "No leader, no connection, overload or timeout.", "Try again; an event with the same id cannot take effect twice."},
	{exit.NotNeeded, "not-needed", "No approval is needed: the policy allows the action as it is, and no request was opened.", "Proceed with the action."},
	{exit.Undelivered, "undelivered", "A run's push or pull request did not reach the git host, or its work could not be saved.", "The error says which, and on what branch the commits are."},
	{exit.Incomplete, "incomplete", "The command printed its result, but could not read or check a part.", "The error names each part. Get the missing role, access or input, or accept the result without it."},
	{exit.Signature, "signature", "A signature, payload or identity in a proof is invalid.", "Keep the file: if it is undamaged, it is evidence."},
	{exit.Inclusion, "inclusion", "An inclusion proof or the event count of a completeness file is invalid.", "Keep the file: if it is undamaged, it is evidence."},
	{exit.Consistency, "consistency", "Two checkpoints conflict (a split view), a receipt conflicts with the log, or a replayed decision conflicts with its policy.", "Keep both files and stop relying on the cluster."},
	{exit.Untrusted, "untrusted", "The signing keys are not in the trust file, or too few have signed.", "Get the current trust file over a trusted channel and compare its fingerprint."},
	{exit.Malformed, "malformed", "A file cannot be read, needs a newer version, or was changed after it was written.", "Fetch it again, or upgrade if the hint says so."},
	{exit.Different, "different", "Nothing was altered, but a result is wrong: an authentic invoice bills another amount than its terms give, the provider's records differ from the log, or an erasure is overdue.", "Read the differences in the output, and correct or explain each."},
}

// ExitSummary is the table in one line, for help.
func ExitSummary() string {
	var parts []string
	for _, e := range exitCodes {
		parts = append(parts, fmt.Sprintf("%d %s", e.code, e.name))
	}
	return strings.Join(parts, ", ") + "."
}

// exitOfOutcome is the one table from outcomes to exit codes.
func exitOfOutcome(c verify.OutcomeCode) int {
	switch c {
	case verify.OutcomeAccepted, verify.OutcomeAcceptedFlagged:
		return exit.OK
	case verify.OutcomeQuotaExhausted:
		return exit.Quota
	case verify.OutcomeNotFound:
		return exit.NotFound
	}
	return exit.Refused
}

// exitOfCode is the one table from gRPC codes to exit codes.
func exitOfCode(c codes.Code) int {
	switch c {
	case codes.OK:
		return exit.OK
	case codes.NotFound, codes.OutOfRange: // out of range: pruned
		return exit.NotFound
	case codes.Unavailable, codes.DeadlineExceeded, codes.ResourceExhausted, codes.Aborted:
		return exit.Unavailable
	case codes.Canceled:
		return exit.Local
	}
	return exit.Refused
}

// Explain returns the code and the hints of an error.
func Explain(err error) *exit.Failure {
	if f, ok := errors.AsType[*exit.Failure](err); ok {
		hints := f.Hints
		// One that wraps another says no more than where it happened.
		for in, ok := f, true; ok && len(hints) == 0; hints = in.Hints {
			if in, ok = errors.AsType[*exit.Failure](in.Err); !ok {
				break
			}
		}
		if h := hintOfFile(err); len(hints) == 0 && h != "" {
			hints = []string{h}
		}
		return &exit.Failure{Code: f.Code, Err: err, Hints: hints, Usage: f.Usage, Silent: f.Silent, Retry: f.Retry}
	}
	f := &exit.Failure{Code: exit.Local, Err: err}
	hint := func(h string) {
		if h != "" {
			f.Hints = append(f.Hints, h)
		}
	}
	if v, ok := errors.AsType[*verify.Failure](err); ok {
		f.Code = v.ExitCode
		hint(v.Hint())
		return f
	}
	if e, ok := errors.AsType[*creto.EvidenceError](err); ok {
		f.Code = exit.Consistency
		hint(e.Hint())
		return f
	}
	if r, ok := errors.AsType[*creto.RefusedError](err); ok {
		explainRefusal(f, r)
		return f
	}
	if _, ok := errors.AsType[*suites.RefusedError](err); ok {
		f.Code = exit.Refused
		return f
	}
	var st interface{ GRPCStatus() *status.Status }
	if errors.As(err, &st) {
		s := st.GRPCStatus()
		f.Code = exitOfCode(s.Code())
		for _, d := range s.Details() {
			if r, ok := d.(*errdetails.RetryInfo); ok {
				f.Retry = r.GetRetryDelay().AsDuration()
			}
		}
		explained := false // the caller was authenticated, and the message names the rule
		for _, d := range s.Details() {
			if info, ok := d.(*errdetails.ErrorInfo); ok {
				explained = s.Code() == codes.PermissionDenied && info.GetReason() != "denied"
				hint(info.GetMetadata()["hint"])
			}
		}
		if len(f.Hints) == 0 && !explained {
			hint(cmp.Or(hintOfHandshake(s.Message()), hintOfCode(s.Code())))
		}
		return f
	}
	switch {
	case errors.Is(err, agents.ErrNoProfile):
		hint("set CRETO_KEY_DIR to the directory that has the agent's files; for a new agent, run `creto agent create NAME`")
	case errors.Is(err, names.ErrUnsigned):
		f.Code = exit.Signature
	case errors.Is(err, context.Canceled):
		f.Err = errors.New("interrupted")
	case errors.Is(err, context.DeadlineExceeded):
		f.Code = exit.Unavailable
		hint("raise --timeout, or see whether the cluster has a leader with `creto cluster status`")
	default:
		hint(hintOfFile(err))
	}
	return f
}

// Interrupted reports whether a command ended because its context did, and for no other reason.
func Interrupted(ctx context.Context, err error) bool {
	return ctx.Err() != nil && (errors.Is(err, context.Canceled) || status.Code(err) == codes.Canceled)
}

func hintOfFile(err error) string {
	if h := hintOfCertificate(err); h != "" {
		return h
	}
	switch {
	case errors.Is(err, fs.ErrNotExist):
		if p, ok := errors.AsType[*fs.PathError](err); ok && ofEndedDev(p.Path) {
			return "a development cluster deleted this file when it stopped. Its proofs need a saved copy of its trust file (--trust). " +
				"To start a new cluster that keeps its files, run `creto dev --dir DIR --ready dev.json`, then eval \"$(creto env --ready dev.json)\" in this shell"
		}
		return "check the path"
	case errors.Is(err, fs.ErrExist):
		return "existing files are never overwritten: choose another path or remove the file"
	case errors.Is(err, fs.ErrPermission):
		return "check who owns the file, and its mode"
	}
	return ""
}

// ofEndedDev reports whether a path lies in the directory of a development cluster that was deleted when the cluster ended.
func ofEndedDev(path string) bool {
	for dir := filepath.Dir(path); dir != filepath.Dir(dir); dir = filepath.Dir(dir) {
		if strings.HasPrefix(filepath.Base(dir), readyfile.DirPrefix) {
			_, err := os.Lstat(dir)
			return errors.Is(err, fs.ErrNotExist)
		}
	}
	return false
}

func hintOfCode(c codes.Code) string {
	switch c {
	case codes.NotFound:
		return "check the tenant, token and id; objects that you may not read are also reported as not found"
	case codes.Unavailable, codes.DeadlineExceeded:
		return "is a node listening at --addr, and is that its URL or gRPC port (7401 by default)? `creto dev` starts a cluster on this machine"
	case codes.Unauthenticated, codes.PermissionDenied:
		return "pass a token (--token-file, CRETO_TOKEN) or a client certificate (--cert, --key)"
	}
	return ""
}

// notNeededError is the refusal of a request for approval that nobody has to give, in words that do not sound like a denial.
type notNeededError struct{ *creto.RefusedError }

func (notNeededError) Error() string {
	return "no approval is needed: the policy allows the action as it is"
}

func (e notNeededError) Unwrap() error { return e.RefusedError }

// explainRefusal says what the detail of a refused event says.
func explainRefusal(f *exit.Failure, r *creto.RefusedError) {
	f.Code = exit.Refused
	if r.Result.State == creto.StateStale {
		f.Code = exit.Unavailable
	}
	if r.Result.State == creto.StateSequenced || r.Result.State == creto.StateDuplicate {
		f.Code = exitOfOutcome(r.Result.Outcome)
		if strings.HasPrefix(r.Kind, "approval.") {
			switch r.Result.Outcome {
			case verify.OutcomeExpired, verify.OutcomeClosed:
				f.Code = exit.Approval
			case verify.OutcomeNotFound:
				if r.Kind != oversight.Request {
					break
				}
				f.Code = exit.Refused
				// What is not found is a policy that wants the action approved: that is leave to do it, and no error.
				if why, err := oversight.DecodeRefusal(r.Result.Detail); err == nil && why.Reason == oversight.ReasonNotNeeded {
					f.Code, f.Err = exit.NotNeeded, notNeededError{r}
					return
				}
			}
		}
	}
	details := describeDetail(r)
	if r.Result.Outcome == verify.OutcomeTimeQuality {
		details = append(details, "the cluster's time is not certified: an operator can check it with `creto cluster status`, and synchronize the nodes' clocks or set time.max_error in node.yaml")
	}
	f.Hints = append(f.Hints, details...)
	if h := r.Hint(); h != "" && len(details) == 0 {
		f.Hints = append(f.Hints, h)
	}
}
