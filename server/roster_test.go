package server

import (
	"context"
	"testing"

	"github.com/google/go-cmp/cmp"
	"google.golang.org/protobuf/testing/protocmp"

	"github.com/creto-systems/creto/nhi"
)

// wantCurrentRoster checks that the roster that followed the log equals one built from the tables.
func wantCurrentRoster(t testing.TB, s *Server, tenant nhi.ID) {
	t.Helper()
	got, want := must(s.names.Roster(context.Background(), tenant)), must(newNameService(s).Roster(context.Background(), tenant))
	got.Read, want.Read = nil, nil
	if diff := cmp.Diff(want, got, protocmp.Transform()); diff != "" {
		t.Errorf("the roster is outdated (-want +got):\n%s", diff)
	}
}
