package ocsf

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"slices"
	"testing"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/nhi/authz/roles"
	"github.com/creto-systems/creto/nhi/canon"
)

// roleChange returns an entry that leaves its subject with the roles billing and auditor.
func roleChange(t testing.TB, index uint64, change *ledger.RoleChange) *Event {
	in := entry(t, index, ledger.KindRoleSet, ledger.RoleSetBody{ID: subject, Roles: []roles.Role{roles.Billing, roles.Auditor}}, nil)
	if change != nil {
		in.Detail = canon.MustMarshal(change)
	}
	return convert(t, in)
}

var demotion = &ledger.RoleChange{Assigned: []roles.Role{roles.Auditor}, Revoked: []roles.Role{roles.TenantAdmin}}

func TestRoleChangeSendsTheDifference(t *testing.T) {
	for _, c := range []struct {
		change *ledger.RoleChange
		want   []string
	}{
		{demotion, []string{"300502 [tenant-admin]", "300501 [auditor]"}},
		{&ledger.RoleChange{Revoked: demotion.Revoked}, []string{"300502 [tenant-admin]"}},
		{&ledger.RoleChange{Assigned: demotion.Assigned}, []string{"300501 [auditor]"}},
		{&ledger.RoleChange{}, []string{"300599 [billing auditor]"}},
		{nil, []string{"300501 [billing auditor]"}},
	} {
		var got []string
		uids := map[string]bool{}
		for _, e := range roleChange(t, 1, c.change).all() {
			got, uids[e.Metadata.UID] = append(got, fmt.Sprint(e.TypeUID, e.Privileges)), true
		}
		if !slices.Equal(got, c.want) || len(uids) != len(got) {
			t.Errorf("%+v: got %q with %d uids, want %q", c.change, got, len(uids), c.want)
		}
	}
}

func TestFileNeverKeepsHalfOfARoleChange(t *testing.T) {
	output, cursor := paths(t)
	forwardToFile(t, output, cursor, 1)
	saved := readFile(t, cursor)
	resume := func() []byte {
		f, err := OpenFile(output, cursor, tenant)
		must(t, err)
		if f.Next() == 1 {
			_, err = f.add(t.Context(), roleChange(t, 1, demotion))
			must(t, errors.Join(err, f.commit(t.Context())))
		}
		must(t, f.Close())
		return readFile(t, output)
	}
	want := resume()
	written := bytes.SplitAfter(want, []byte("\n"))
	if len(written) != 4 {
		t.Fatalf("got %s, want three lines", want)
	}
	half := len(written[0]) + len(written[1])
	for _, size := range []int{half - 1, half, half + 1, len(want)} {
		must(t, errors.Join(os.WriteFile(output, want[:size], 0o600), os.WriteFile(cursor, saved, 0o600)))
		if got := resume(); !bytes.Equal(got, want) {
			t.Errorf("crash at byte %d: got\n%s", size, got)
		}
	}
}
