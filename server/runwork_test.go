package server

import (
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/creto-systems/creto/nhi/authz/roles"
	"github.com/creto-systems/creto/nhi/registry"
	"github.com/creto-systems/creto/nhi/spiffe"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	"github.com/creto-systems/creto/sandbox/savedwork"
	"github.com/creto-systems/creto/server/datadir"
	"github.com/creto-systems/creto/test/lane"
)

func (r *playedRun) saveWork(from *namedIdentity, text string) error {
	source := must(spiffe.OpenSource(time.Now, "dev.creto.internal", datadir.SVIDFiles(filepath.Join(from.dir, datadir.SVIDDir))))
	server := cretov1.NewSandboxNodeServiceClient(r.dialAs(0, source, "", true))
	parts := slices.Collect(slices.Chunk([]byte(text), savedwork.PartSize))
	for i, part := range parts {
		req := &cretov1.WriteRunWorkRequest{Tenant: r.Tenant[:], Claim: r.id, Sequence: 1, Part: uint32(i), Data: part, Last: i == len(parts)-1, Final: true}
		if _, err := server.WriteRunWork(r.t.Context(), req); err != nil {
			return err
		}
	}
	return nil
}

func TestSavedWorkOfSeveralParts(t *testing.T) {
	lane.Integration(t)
	e := newFindRunsTest(t)
	run, work := e.startJob(), strings.Repeat("1234567", savedwork.PartSize/3)
	e.check(run.saveWork(e.node, work))
	server := cretov1.NewRunServiceClient(e.dial(0, e.login, false))
	var got []byte
	for part, err := range savedwork.Parts(e.Tenant, run.id, func(req *cretov1.ReadRunWorkRequest) (*cretov1.ReadRunWorkResponse, error) {
		return server.ReadRunWork(t.Context(), req)
	}) {
		e.check(err)
		got = append(got, part.GetData()...)
	}
	if page := e.tenant.console(t, e.sue)(200, fmt.Sprint("runs/", run.id, "/work"), nil); string(got) != work || page != work {
		t.Errorf("got %d bytes from the API and %d from the page, want the %d that were saved", len(got), len(page), len(work))
	}
}

func TestOnlyItsPersonReadsSavedWork(t *testing.T) {
	lane.Integration(t)
	e := newFindRunsTest(t)
	e.startRuns()
	s := e.tenant
	if err := e.job.saveWork(e.joinNode(), "forged"); status.Code(err) != codes.NotFound {
		t.Errorf("another node saves work: got %v, want not found", err)
	}
	e.check(e.job.saveWork(e.node, "the job's work"))
	e.plain.sample("killed")
	e.check(e.plain.saveWork(e.node, "the agent's work"))

	auditor, admin := s.newPerson("auditor", roles.Auditor), s.newPerson("admin", roles.TenantAdmin)
	page := fmt.Sprint("runs/", e.job.id, "/work")
	for _, p := range []*person{s.finance, e.judge, s.bob, auditor, admin} {
		s.console(t, p)(403, page, nil)
	}
	for _, p := range []*person{s.ada, e.sue} {
		open := s.console(t, p)
		if got := open(200, page, nil); got != "the job's work" || !strings.Contains(open(200, fmt.Sprint("sandboxes/", e.job.id), nil), page) {
			t.Errorf("%s got %q, or a page without the link", p.name, got)
		}
	}
	if got := s.console(t, auditor)(200, fmt.Sprint("sandboxes/", e.job.id), nil); strings.Contains(got, page) || !strings.Contains(got, "Saved work") {
		t.Errorf("an auditor must see that work is saved, without a link:\n%s", got)
	}

	read := func(token string, r *playedRun) (string, codes.Code) {
		resp, err := cretov1.NewRunServiceClient(e.dial(0, token, false)).ReadRunWork(t.Context(), &cretov1.ReadRunWorkRequest{Tenant: e.Tenant[:], Claim: r.id})
		return string(resp.GetData()), status.Code(err)
	}
	bob := s.other
	usageOnly := e.newToken(registry.TokenCreateBody{Agent: bob.id, Link: bob.link, Account: bob.account, Actions: []string{"inference.*"}})
	for _, c := range []struct {
		name, token string
		run         *playedRun
		want        string
	}{
		{"the starter's login", e.login, e.job, "the job's work"},
		{"the agent's token", e.plain.creator, e.plain, "the agent's work"},
		{"another person's login", e.login, e.plain, ""},
		{"the job's token", e.job.creator, e.job, ""},
		{"another agent's token", e.plain.creator, e.job, ""},
		{"a token only for model calls", usageOnly, e.plain, ""},
	} {
		if got, code := read(c.token, c.run); got != c.want || c.want == "" && code != codes.PermissionDenied {
			t.Errorf("%s: got %q and %s, want %q", c.name, got, code, c.want)
		}
	}

	e.byAuthority(registry.KindErase, &registry.EraseBody{Index: e.job.id})
	if got, code := read(e.login, e.job); got != "" || code != codes.FailedPrecondition || e.job.saveWork(e.node, "later") == nil {
		t.Errorf("after the erasure of the key: got %q and %s, or the server took more work", got, code)
	}
}
