package cluster

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/creto-systems/creto/cli/cmdenv"
	"github.com/creto-systems/creto/cli/exit"
	"github.com/creto-systems/creto/ledger/keyring"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	"github.com/creto-systems/creto/server/offline"
)

// Whoever reads the state of a rotation takes a key away by it: it says so only if nothing is under the key any more.
func TestKEKState(t *testing.T) {
	for _, c := range []struct {
		r    *cretov1.GetKeyEncryptionResponse
		want string
		away bool
	}{
		{&cretov1.GetKeyEncryptionResponse{}, "never rotated", false},
		{&cretov1.GetKeyEncryptionResponse{Rotated: true, Slot: 2, Slots: 5}, "re-wrapping, at tenant 2 of 4", false},
		{&cretov1.GetKeyEncryptionResponse{Rotated: true, Slot: 2, Slots: 5, Failed: 3}, "re-wrapping, at tenant 2 of 4", false},
		{&cretov1.GetKeyEncryptionResponse{Rotated: true, Done: true, Rewrapped: 7}, "every record key is under it", true},
		{&cretov1.GetKeyEncryptionResponse{Rotated: true, Done: true, Rewrapped: 7, Failed: 1}, "1 record key could not be opened: keep the old key", false},
		{&cretov1.GetKeyEncryptionResponse{Rotated: true, Done: true, Rewrapped: 7, Failed: 12}, "12 record keys could not be opened: keep the old key", false},
	} {
		got := kekState(c.r)
		if !strings.Contains(got, c.want) || strings.Contains(got, "taken away") != c.away {
			t.Errorf("%v: got %q, want %q in it, that keys can be taken away: %t", c.r, got, c.want, c.away)
		}
	}
}

func TestRestoreExplainsMissingKEK(t *testing.T) {
	missing := &offline.KEKError{Err: keyring.ErrNoKEK}
	f := cmdenv.Explain(offlineError(fmt.Errorf("restore: %w", missing)))
	if want := []string{missing.Hint()}; f.Code != exit.Local || !slices.Equal(f.Hints, want) {
		t.Errorf("got exit code %d and hints %q, want %d and %q", f.Code, f.Hints, exit.Local, want)
	}
}
