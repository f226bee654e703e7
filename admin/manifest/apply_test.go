package manifest

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc"

	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	creto "github.com/creto-systems/creto/sdk/go"
)

// fakeLedger stores accounts and has no other resources.
type fakeLedger struct {
	grpc.ClientConnInterface
	accounts []*cretov1.Account
	name     string // of every account
	err      error  // returned after an account is stored, like a lost response
}

func (l *fakeLedger) Invoke(_ context.Context, _ string, _, reply any, _ ...grpc.CallOption) error {
	if r, ok := reply.(*cretov1.ListAccountsResponse); ok {
		r.Accounts = l.accounts
	}
	if r, ok := reply.(*cretov1.GetNamesResponse); ok {
		for _, a := range l.accounts {
			r.Objects = append(r.Objects, &cretov1.NamedObject{Id: a.Id, Name: l.name})
		}
	}
	return nil
}

func (l *fakeLedger) Do(_ context.Context, _ string, body []byte, _ ...creto.EventOption) (*creto.Result, error) {
	b, err := kind.DecodeAccountBody(body)
	if err != nil {
		return nil, err
	}
	l.accounts = append(l.accounts, &cretov1.Account{Id: b.ID[:], Parent: b.Parent[:], Type: b.Type})
	return &creto.Result{}, l.err
}

func TestApplyResumesAfterLostResponse(t *testing.T) {
	dir, tenant, l := t.TempDir(), nhi.ID{9}, &fakeLedger{err: errors.New("response lost")}
	if err := os.WriteFile(filepath.Join(dir, "a.yaml"), []byte("accounts: {a: {type: org}, a/b: {type: team}}"), 0o600); err != nil {
		t.Fatal(err)
	}
	plan := func(dir string, changes int) *Plan {
		t.Helper()
		m, err := Load(dir)
		if err != nil {
			t.Fatal(err)
		}
		p, err := NewPlan(t.Context(), Config{Conn: l, Tenant: tenant}, m)
		if err != nil || len(p.Changes) != changes {
			t.Fatalf("got %+v, %v; want %d changes", p, err, changes)
		}
		return p
	}
	cfg := ApplyConfig{Submitter: l, StepTimeout: time.Hour, SaveIDs: func(map[string]nhi.ID) error { return fs.ErrPermission }}
	if err := plan(dir, 2).Apply(t.Context(), cfg); !errors.Is(err, fs.ErrPermission) || len(l.accounts) != 0 {
		t.Fatalf("got %v and %d accounts; want no account with an unsaved ID", err, len(l.accounts))
	}
	cfg.SaveIDs = func(ids map[string]nhi.ID) error { return SaveIDs(dir, ids) }
	if err := plan(dir, 2).Apply(t.Context(), cfg); !errors.Is(err, l.err) {
		t.Fatalf("got %v, want %v", err, l.err)
	}
	l.err = nil
	if err := plan(dir, 1).Apply(t.Context(), cfg); err != nil {
		t.Fatal(err)
	}
	plan(dir, 0)

	exported, err := Export(t.Context(), l, tenant, false)
	if err != nil || len(exported.Accounts) != 2 {
		t.Fatalf("Export = %+v, %v; want 2 accounts", exported, err)
	}
	out := filepath.Join(dir, "export")
	if err := exported.Save(out); err != nil {
		t.Fatal(err)
	}
	plan(out, 0)
}

func TestAmbiguousPathIsRefused(t *testing.T) {
	tenant, first, second := nhi.ID{9}, nhi.ID{1}, nhi.ID{2}
	l := &fakeLedger{name: "support", accounts: []*cretov1.Account{
		{Id: first[:], Parent: tenant[:], Type: "team"}, {Id: second[:], Parent: tenant[:], Type: "team"},
	}}
	find := func(ids map[string]nhi.ID) (nhi.ID, error) {
		spec := &Manifest{Accounts: map[string]*Account{"support": {Type: "team"}}, IDs: ids}
		_, err := NewPlan(t.Context(), Config{Conn: l, Tenant: tenant}, spec)
		return ids["support"], err
	}
	if _, err := find(map[string]nhi.ID{}); err == nil || !strings.Contains(err.Error(), second.String()) {
		t.Errorf("got %v, want an error with both IDs", err)
	}
	if got, err := find(map[string]nhi.ID{"support": second}); got != second || err != nil {
		t.Errorf("got %s and %v, want the file's ID", got, err)
	}
	l.accounts[1].ClosedIndex = 5
	if got, err := find(map[string]nhi.ID{}); got != first || err != nil {
		t.Errorf("got %s and %v, want the open account", got, err)
	}
}
