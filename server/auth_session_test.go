package server

import (
	"slices"
	"testing"

	"github.com/creto-systems/creto/nhi/authz/roles"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

func TestSessionSearchNeedsPayloadAccess(t *testing.T) {
	for session, want := range map[string][]roles.Action{"": nil, "nightly": {roles.EventPayload}} {
		if got := more(&cretov1.ListEventsRequest{Filter: &cretov1.EventFilter{Session: session}}); !slices.Equal(got, want) {
			t.Errorf("session %q: got actions %v, want %v", session, got, want)
		}
	}
}
