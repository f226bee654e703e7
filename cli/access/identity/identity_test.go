package identity

import (
	"context"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/creto-systems/creto/cli/cmdenv"
	creto "github.com/creto-systems/creto/sdk/go"
)

// A key that may be registered is never lost, and one that is not is in nobody's way.
func TestDropRefused(t *testing.T) {
	for _, tt := range []struct {
		err  error
		kept bool
	}{
		{&creto.RefusedError{Kind: "identity.register", Result: &creto.Result{State: creto.StateInvalid}}, false},
		{status.Error(codes.PermissionDenied, "not for this caller"), false},
		{status.Error(codes.Unavailable, "no leader"), true},
		{status.Error(codes.ResourceExhausted, "too many events are waiting"), true}, // an earlier attempt may have passed
		{context.Canceled, true},
		{nil, true},
	} {
		path := filepath.Join(t.TempDir(), "new.key")
		if err := os.WriteFile(path, nil, 0o600); err != nil {
			t.Fatal(err)
		}
		err := dropRefused(tt.err, path, "register it")
		_, gone := os.Stat(path)
		if (err == nil) != (tt.err == nil) || (gone == nil) != tt.kept {
			t.Errorf("%v: got %v, kept %v, want %v", tt.err, err, gone == nil, tt.kept)
		}
		if err != nil && slices.Contains(cmdenv.Explain(err).Hints, "register it") != tt.kept {
			t.Errorf("%v: got hints %q", tt.err, cmdenv.Explain(err).Hints)
		}
	}
}
