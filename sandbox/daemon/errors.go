package daemon

import (
	"fmt"
	"strings"

	"google.golang.org/genproto/googleapis/rpc/errdetails"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/creto-systems/creto/sandbox/kind"
)

// An ending is why a sandbox ended. It is the cause of its session's context.
type ending struct {
	reason kind.End
	detail string
}

func (e *ending) Error() string {
	if e.detail == "" {
		return string(e.reason)
	}
	return string(e.reason) + ": " + e.detail
}

// status returns the error for a call on the sandbox.
func (e *ending) status(claim uint64) error {
	return reasonError(codes.FailedPrecondition, string(e.reason), "sandbox %d has ended: %s", claim, printable(e.Error(), kind.MaxMessage))
}

// reasonError returns a gRPC error with a reason that SDKs turn into a typed error.
func reasonError(code codes.Code, reason, format string, args ...any) error {
	st := status.New(code, strings.ToValidUTF8(fmt.Sprintf(format, args...), "?"))
	if detailed, err := st.WithDetails(&errdetails.ErrorInfo{Domain: "creto", Reason: reason}); err == nil {
		st = detailed
	}
	return st.Err()
}

// printable returns at most limit characters of s, as one line of printable ASCII.
func printable(s string, limit int) string {
	s = strings.Map(func(r rune) rune {
		switch {
		case r == '\n':
			return ' '
		case r < ' ' || r > '~':
			return '?'
		}
		return r
	}, s)
	return s[:min(len(s), limit)]
}
