package server

import (
	"errors"
	"fmt"
	"io/fs"
	"strings"
	"syscall"
	"testing"

	"github.com/creto-systems/creto/consensus"
	"github.com/creto-systems/creto/ledger"
)

func TestWithExitCode(t *testing.T) {
	full := &fs.PathError{Op: "write", Path: "audit", Err: syscall.ENOSPC}
	for _, tt := range []struct {
		name string
		err  error
		code int // 0: none
		hint string
	}{
		{"audit file", fmt.Errorf("audit: %w", full), consensus.ExitStorage, "disk-full"},
		{"quota", syscall.EDQUOT, consensus.ExitStorage, "disk-full"},
		{"text only", errors.New(full.Error()), consensus.ExitStorage, "disk-full"},
		{"Raft log", &ExitError{Code: consensus.ExitStorage, Err: full}, consensus.ExitStorage, "disk-full"},
		{"full state store", &ledger.FatalError{Err: full, Store: true}, consensus.ExitStorage, "disk-full"},
		{"failed state store", &ledger.FatalError{Err: syscall.EIO, Store: true}, consensus.ExitStorage, "node-down"},
		{"diverged, then full", errors.Join(&ExitError{Code: consensus.ExitDiverged, Err: errors.New("root")}, full), consensus.ExitDiverged, ""},
		{"configuration", errors.New("unknown field"), 0, ""},
	} {
		err := WithExitCode(tt.err)
		code, hint := 0, ""
		if e, ok := errors.AsType[*ExitError](err); ok {
			code = e.Code
		}
		if h, ok := errors.AsType[interface {
			error
			Hint() string
		}](err); ok {
			hint = h.Hint()
		}
		if code != tt.code || !strings.Contains(hint, tt.hint) || err.Error() != tt.err.Error() {
			t.Errorf("%s: got %q with code %d and hint %q, want code %d and a hint with %q", tt.name, err, code, hint, tt.code, tt.hint)
		}
	}
}
