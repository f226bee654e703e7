package creto

import (
	"google.golang.org/genproto/googleapis/rpc/errdetails"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// SandboxReason says why a sandbox call failed. Use it as the target of errors.Is.
type SandboxReason string

func (r SandboxReason) Error() string { return string(r) }

// Reasons why a sandbox was not created.
const (
	ErrNoTemplate           SandboxReason = "no_template"
	ErrNoCapacity           SandboxReason = "no_capacity"
	ErrIsolationUnavailable SandboxReason = "isolation_unavailable"
	ErrStartFailed          SandboxReason = "start_failed"
	ErrSandboxDenied        SandboxReason = "denied"
	ErrSandboxQuota         SandboxReason = "quota_exhausted" // also ends a running sandbox
)

// ErrNoSandbox means that a sandbox does not exist or belongs to another agent.
const ErrNoSandbox SandboxReason = "no_sandbox"

// Reasons why a sandbox has ended.
const (
	ErrSandboxKilled  SandboxReason = "killed"
	ErrSandboxTimeout SandboxReason = "timeout"
	ErrSandboxIdle    SandboxReason = "idle"
	ErrSandboxRevoked SandboxReason = "revoked"
	ErrSandboxCrashed SandboxReason = "crashed"
	ErrMemoryLimit    SandboxReason = "memory_limit"
	ErrNodeStopped    SandboxReason = "node_stopped"
	ErrNodeLost       SandboxReason = "node_lost"
)

// Reasons why a command or a file transfer failed. The sandbox keeps running.
const (
	ErrCommandTimeout SandboxReason = "timed_out"
	ErrOutputLimit    SandboxReason = "output_limit"
	ErrProcessLimit   SandboxReason = "process_limit"
	ErrDiskLimit      SandboxReason = "disk_limit"
	ErrNoProgram      SandboxReason = "no_program"
	ErrNoProcess      SandboxReason = "no_process"
	ErrNoFile         SandboxReason = "no_file"
	ErrReadOnly       SandboxReason = "read_only"
	ErrFile           SandboxReason = "file_error"
)

// SandboxError is a failure that has a reason. Message can contain text from the sandbox.
type SandboxError struct {
	Reason  SandboxReason
	Message string
	cause   error // the gRPC error, if any
}

func (e *SandboxError) Error() string { return e.Message + " (" + string(e.Reason) + ")" }

// Is reports whether target is the error's reason.
func (e *SandboxError) Is(target error) bool { return target == e.Reason }

func (e *SandboxError) Unwrap() error { return e.cause }

// sandboxError turns a gRPC error that has a reason into a *SandboxError. An outage stays as it is.
func sandboxError(err error) error {
	st := status.Convert(err)
	if reason := reasonOf(st); reason != "" && st.Code() != codes.Unavailable {
		return &SandboxError{Reason: reason, Message: st.Message(), cause: err}
	}
	return err
}

func reasonOf(st *status.Status) SandboxReason {
	for _, d := range st.Details() {
		if info, ok := d.(*errdetails.ErrorInfo); ok {
			return SandboxReason(info.GetReason())
		}
	}
	return ""
}
