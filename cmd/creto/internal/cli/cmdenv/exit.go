package cmdenv

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"time"

	"google.golang.org/genproto/googleapis/rpc/errdetails"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/creto-systems/creto/cmd/creto/node"
	"github.com/creto-systems/creto/cmd/creto/node/offline"
	"github.com/creto-systems/creto/consensus"
	"github.com/creto-systems/creto/internal/agents"
	"github.com/creto-systems/creto/internal/names"
	"github.com/creto-systems/creto/ledger/verify"
	oversight "github.com/creto-systems/creto/oversight/kind"
	creto "github.com/creto-systems/creto/sdk/go"
)

// Exit codes. Scripts rely on them: a number keeps its meaning.
const (
	ExitOK          = 0
	ExitLocal       = 1
	ExitRefused     = 2
	ExitNotFound    = 3
	ExitQuota       = 4
	exitApproval    = 5
	ExitUnavailable = 6
	ExitNotNeeded   = 7
	ExitSignature   = verify.ExitSignature
	ExitInclusion   = verify.ExitInclusion
	ExitConsistency = verify.ExitConsistency
	ExitUntrusted   = verify.ExitUntrusted
	ExitMalformed   = verify.ExitMalformed
)

// exitCodes is the one table of exit codes; docs/reference/exit-codes.md is written from it.
var exitCodes = []struct {
	code    int
	name    string
	meaning string
	next    string
}{
	{ExitOK, "ok", "It worked.", ""},
	{ExitLocal, "local", "The command line, the configuration or a local file is wrong; nothing was sent.", "Correct it; `--help` shows examples."},
	{ExitRefused, "refused", "The server or the ledger refused, for a reason that stays.", "Read the reason; the same request will be refused again."},
	{ExitNotFound, "not-found", "There is no such thing, or none that the caller may see.", "Check the id, and that token or certificate belong to this tenant."},
	{ExitQuota, "quota", "A quota has too little left; the message names the level.", "Wait for the period to end, ask for less, or raise the limit."},
	{exitApproval, "approval", "An approval was denied, has expired, was cancelled or is already used.", "Ask again with a new request."},
	{ExitUnavailable, "unavailable", "No leader, no connection, the cluster pushes back, or --timeout has passed.", "Try again; an event with the same id cannot take effect twice."},
	{ExitNotNeeded, "not-needed", "No approval is needed: the policy allows the action as it is, and no request was opened.", "Do it."},
	{ExitSignature, "signature", "A signature, the payload or the identity in a proof does not hold.", "Keep the file: if it is undamaged, it is evidence."},
	{ExitInclusion, "inclusion", "An inclusion proof, or the count of a completeness file, does not hold.", "Keep the file: if it is undamaged, it is evidence."},
	{ExitConsistency, "consistency", "Two heads of one log contradict one another (a split view), or a receipt contradicts the log.", "Keep both files and stop relying on the cluster."},
	{ExitUntrusted, "untrusted", "The trust file does not know the keys, or too few of them have signed.", "Get the current trust file over a channel you trust, and compare its twelve words."},
	{ExitMalformed, "malformed", "A file cannot be read, or was changed after it was written.", "Fetch it again."},
}

// ExitSummary is the table in one line, for help.
func ExitSummary() string {
	var parts []string
	for _, e := range exitCodes {
		parts = append(parts, fmt.Sprintf("%d %s", e.code, e.name))
	}
	return strings.Join(parts, ", ") + "."
}

// exitTable is the table as docs/reference/exit-codes.md has it.
func exitTable() string {
	var b strings.Builder
	b.WriteString("# Exit codes of `creto`\n\nWritten from the table in `cmd/creto/exit.go`; a test keeps the two equal.\n\n")
	b.WriteString("| code | name | meaning | what next |\n|---|---|---|---|\n")
	for _, e := range exitCodes {
		fmt.Fprintf(&b, "| %d | %s | %s | %s |\n", e.code, e.name, e.meaning, e.next)
	}
	b.WriteString(`
Codes 10 to 13 name the step at which verification ended, not the cause. A damaged file ends there too: the report says whether the
file is damaged, the trust file out of date, or the file evidence (` + "`class`" + ` in ` + "`-o json`" + `).

## Errors for programs

With ` + "`-o json` or `-o jsonl`" + ` the last line of stderr is the error as one JSON object; stdout has none of it. Only a command line that cannot be read is answered in prose.

| field | meaning |
|---|---|
| exit_code, name | as above |
| message, hints | what people are told |
| kind, state, outcome, index | of an event that was refused; index is its leaf |
| retry_after_ms | when the server says to try again |
| details | why, where the ledger says it: account or link_id (the level), meter, period, limit, remaining, wanted and resets_at of a quota; policies and chains; or the rule |

## Servers and outcomes
`)
	b.WriteString("\n`creto server` also ends with these, for its supervisor:\n\n| code | meaning | restart |\n|---|---|---|\n")
	fmt.Fprintf(&b, "| %d | The disk of the log, its metadata or the state failed, or did not answer. | yes, on a healthy disk |\n", consensus.ExitStorage)
	fmt.Fprintf(&b, "| %d | The state machine returned an error: the log holds the evidence. | yes |\n", consensus.ExitStateMachine)
	fmt.Fprintf(&b, "| %d | The node is no longer a member of the cluster. | no |\n", consensus.ExitRemoved)
	fmt.Fprintf(&b, "| %d | The node's state is not the quorum's. It does not start again: replace it. | no |\n", consensus.ExitDiverged)
	b.WriteString("\nOutcomes of events (docs/formats.md) end a command like this; for the `approval` commands, expired and closed are 5, and a request that no policy wants is 7:\n\n| outcome | code |\n|---|---|\n")
	for c := verify.OutcomeCode(0); !strings.HasPrefix(c.String(), "outcome-"); c++ {
		fmt.Fprintf(&b, "| %s | %d |\n", c, exitOfOutcome(c))
	}
	return b.String()
}

// Failure is an error with the code it ends the program with.
type Failure struct {
	Code   int
	Err    error
	Hints  []string
	Usage  bool          // the command line itself is wrong
	Silent bool          // everything has been said
	retry  time.Duration // when the server says to try again; 0 = it does not
}

func (f *Failure) Error() string { return f.Err.Error() }
func (f *Failure) Unwrap() error { return f.Err }

func UsageError(err error, hints ...string) error {
	return &Failure{Code: ExitLocal, Err: err, Hints: hints, Usage: true}
}

func LocalError(err error, hints ...string) error {
	return &Failure{Code: ExitLocal, Err: err, Hints: hints}
}

func LocalOr(err error) error {
	if err == nil {
		return nil
	}
	return LocalError(err)
}

// Text is the message without what only programs read.
func (f *Failure) Text() string {
	s := f.Err.Error()
	var st interface{ GRPCStatus() *status.Status }
	if errors.As(f.Err, &st) {
		if e, ok := st.(error); ok {
			s = strings.ReplaceAll(s, e.Error(), st.GRPCStatus().Message())
		}
	}
	return strings.TrimSpace(plainTransport(s))
}

// plainTransport takes gRPC's wrapping off the reason why there is no connection.
func plainTransport(s string) string {
	before, rest, ok := strings.Cut(s, `connection error: desc = "transport: `)
	end := strings.LastIndex(rest, `"`)
	if !ok || end < 0 {
		return s
	}
	cause, _, _ := strings.Cut(strings.TrimPrefix(rest[:end], "Error while dialing: "), ". If you upgraded")
	return before + "no connection: " + strings.ReplaceAll(cause, `\"`, `"`) + rest[end+1:]
}

// exitOfOutcome is the one table from outcomes to exit codes.
func exitOfOutcome(c verify.OutcomeCode) int {
	switch c {
	case verify.OutcomeAccepted, verify.OutcomeAcceptedFlagged:
		return ExitOK
	case verify.OutcomeQuotaExhausted:
		return ExitQuota
	case verify.OutcomeNotFound:
		return ExitNotFound
	}
	return ExitRefused
}

// exitOfCode is the one table from gRPC codes to exit codes.
func exitOfCode(c codes.Code) int {
	switch c {
	case codes.OK:
		return ExitOK
	case codes.NotFound, codes.OutOfRange: // out of range: pruned
		return ExitNotFound
	case codes.Unavailable, codes.DeadlineExceeded, codes.ResourceExhausted, codes.Aborted:
		return ExitUnavailable
	case codes.Canceled:
		return ExitLocal
	}
	return ExitRefused
}

// Explain returns the code and the hints of an error.
func Explain(err error) *Failure {
	if f, ok := errors.AsType[*Failure](err); ok {
		hints := f.Hints
		// One that wraps another says no more than where it happened.
		for in, ok := f, true; ok && len(hints) == 0; hints = in.Hints {
			if in, ok = errors.AsType[*Failure](in.Err); !ok {
				break
			}
		}
		if h := hintOfFile(err); len(hints) == 0 && h != "" {
			hints = []string{h}
		}
		return &Failure{Code: f.Code, Err: err, Hints: hints, Usage: f.Usage, Silent: f.Silent, retry: f.retry}
	}
	f := &Failure{Code: ExitLocal, Err: err}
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
		f.Code = ExitConsistency
		hint(e.Hint())
		return f
	}
	if r, ok := errors.AsType[*creto.RefusedError](err); ok {
		explainRefusal(f, r)
		return f
	}
	var st interface{ GRPCStatus() *status.Status }
	if errors.As(err, &st) {
		s := st.GRPCStatus()
		f.Code = exitOfCode(s.Code())
		for _, d := range s.Details() {
			if r, ok := d.(*errdetails.RetryInfo); ok {
				f.retry = r.GetRetryDelay().AsDuration()
			}
		}
		for _, d := range s.Details() {
			if info, ok := d.(*errdetails.ErrorInfo); ok {
				hint(info.GetMetadata()["hint"])
			}
		}
		if len(f.Hints) == 0 {
			hint(hintOfCode(s.Code()))
		}
		return f
	}
	switch {
	case errors.Is(err, agents.ErrNoProfile):
		hint("run `creto agent create NAME`, or set CRETO_KEY_DIR to the directory that has the agent's files")
	case errors.Is(err, names.ErrUnsigned):
		f.Code = ExitSignature
	case errors.Is(err, context.Canceled):
		f.Err = errors.New("interrupted")
	case errors.Is(err, context.DeadlineExceeded):
		f.Code = ExitUnavailable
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
	if k, ok := errors.AsType[*offline.KEKError](err); ok {
		return k.Hint()
	}
	switch {
	case errors.Is(err, fs.ErrNotExist):
		if p, ok := errors.AsType[*fs.PathError](err); ok && ofEndedDev(p.Path) {
			return "the development cluster that had this file has ended: start one with `creto dev --ready dev.json`, then eval \"$(creto env --ready dev.json)\" in this shell"
		}
		return "check the path"
	case errors.Is(err, fs.ErrExist):
		return "nothing is ever overwritten: choose another path, or remove the file yourself"
	case errors.Is(err, fs.ErrPermission):
		return "check who owns the file, and its mode"
	}
	return ""
}

// ofEndedDev reports whether a path lies in the directory of a development cluster that was deleted when the cluster ended.
func ofEndedDev(path string) bool {
	for dir := filepath.Dir(path); dir != filepath.Dir(dir); dir = filepath.Dir(dir) {
		if strings.HasPrefix(filepath.Base(dir), node.DevPrefix) {
			_, err := os.Lstat(dir)
			return errors.Is(err, fs.ErrNotExist)
		}
	}
	return false
}

func hintOfCode(c codes.Code) string {
	switch c {
	case codes.NotFound:
		return "what the caller may not see is answered like what does not exist: check tenant, token and id"
	case codes.Unavailable, codes.DeadlineExceeded:
		return "is a node listening at --addr, and is that its gRPC port (7401 by default)? `creto dev` starts a cluster on this machine"
	case codes.Unauthenticated, codes.PermissionDenied:
		return "give the read token (--token-file, CRETO_TOKEN) or an SVID (--cert, --key)"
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
func explainRefusal(f *Failure, r *creto.RefusedError) {
	f.Code = ExitRefused
	if r.Result.State == creto.StateStale {
		f.Code = ExitUnavailable
	}
	if r.Result.State == creto.StateSequenced || r.Result.State == creto.StateDuplicate {
		f.Code = exitOfOutcome(r.Result.Outcome)
		if strings.HasPrefix(r.Kind, "approval.") {
			switch r.Result.Outcome {
			case verify.OutcomeExpired, verify.OutcomeClosed:
				f.Code = exitApproval
			case verify.OutcomeNotFound:
				if r.Kind != oversight.Request {
					break
				}
				f.Code = ExitRefused
				// What is not found is a policy that wants the action approved: that is leave to do it, and no error.
				if why, err := oversight.DecodeRefusal(r.Result.Detail); err == nil && why.Reason == oversight.ReasonNotNeeded {
					f.Code, f.Err = ExitNotNeeded, notNeededError{r}
					return
				}
			}
		}
	}
	details := describeDetail(r)
	f.Hints = append(f.Hints, details...)
	if h := r.Hint(); h != "" && len(details) == 0 {
		f.Hints = append(f.Hints, h)
	}
}
