package server

import (
	"context"
	"crypto/rand"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/creto-systems/creto/access/authn"
	"github.com/creto-systems/creto/console"
	"github.com/creto-systems/creto/evidence/timeline"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/keyring"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/authz/roles"
	"github.com/creto-systems/creto/nhi/registry"
	"github.com/creto-systems/creto/oversight/approvalapi"
	"github.com/creto-systems/creto/oversight/display"
	"github.com/creto-systems/creto/oversight/kind"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	creto "github.com/creto-systems/creto/sdk/go"
	"github.com/creto-systems/creto/test/lane"
)

// write requests a payment with arguments of a size, and returns the request's ID.
func (a *argumentsTest) write(amount, size int) (uint64, error) {
	r, err := a.agent.RequestApproval(a.t.Context(), &cretov1.RequestApprovalRequest{
		Tenant: a.Tenant[:], Action: a.action(amount, size), IdempotencyKey: rand.Text(), ExecutionId: rand.Text(),
	})
	return r.GetDetail().GetApproval().GetRequestId(), err
}

func TestAgentsStoreBoundedBytes(t *testing.T) {
	lane.Integration(t)
	const size = 200 << 10
	a := newArgumentsTest(t, 1)
	var states []string
	refused := func(what string, amount int, state string) {
		t.Helper()
		if _, err := a.write(amount, size); status.Code(err) != codes.PermissionDenied {
			t.Errorf("%s: got %v, want permission denied", what, err)
		}
		if states = append(states, state); !slices.Equal(a.states(kind.Request), states) {
			t.Fatalf("%s: got the states %v, want %v", what, a.states(kind.Request), states)
		}
	}
	// The limit is per UTC day, so the writes that reach it must not span midnight.
	const day = 24 * time.Hour
	if left := time.Until(time.Now().Truncate(day).Add(day)); left < time.Minute {
		time.Sleep(left + time.Second)
	}
	a.setLimits(a.dial(0, "", true), ledger.TenantLimits{AgentBytesPerDay: 2 * size})
	pending, err := a.write(500, size)
	a.check(err)
	states = append(states, "present")
	refused("forbidden by policy", 5000, "present")

	if _, err := a.write(5, size); status.Code(err) != codes.InvalidArgument || creto.Unavailable(err) || !strings.Contains(err.Error(), "limit of 409600 stored bytes") {
		t.Errorf("at the limit: got %v, want a final error that names the limit", err)
	}
	_, err = a.write(5, 100)
	a.check(err)
	states = append(states, "present")

	a.relay(0, &kind.StopBody{Agent: a.bot.id, By: a.by(0)})
	refused("stopped", 5, "discarded")
	a.want(a.bot.token, fmt.Sprintf("POST /approvals/%d/comments", pending), `{"text": "let me"}`, 403, "kind=denied")
	a.evidence(pending)
	a.relay(0, &kind.StopBody{Agent: a.bot.id, Resume: true, By: a.by(0)})

	detail, err := creto.DescribeApproval(t.Context(), a.reader, a.Tenant, pending)
	a.check(err)
	a.byAuthority(registry.KindSuspend, &registry.StatusBody{ID: must(nhi.ParseID(detail.GetDetail().GetDelegation()[0]))})
	refused("suspended owner", 5, "discarded")
	a.byAuthority(registry.KindRevoke, &registry.StatusBody{ID: a.bot.id})
	refused("revoked", 5, "discarded")

	if _, sealed := a.backupCopies(); sealed != 3 {
		t.Errorf("got %d copies of arguments in a backup, want 3", sealed)
	}
	page, err := (&timeline.Reader{Conn: a.reader, Tenant: a.Tenant}).Page(t.Context(), timeline.Query{Identity: a.bot.id})
	a.check(err)
	if n := len(slices.DeleteFunc(page.Rows, func(r timeline.Row) bool { return !strings.Contains(r.Note(), "arguments were not stored") })); n != 3 {
		t.Errorf("got %d rows whose arguments were not stored, want 3", n)
	}
}

// countingConn counts the bytes of responses.
type countingConn struct {
	grpc.ClientConnInterface
	bytes *atomic.Int64
}

func (c countingConn) Invoke(ctx context.Context, method string, req, reply any, opts ...grpc.CallOption) error {
	err := c.ClientConnInterface.Invoke(ctx, method, req, reply, opts...)
	c.bytes.Add(int64(proto.Size(reply.(proto.Message))))
	return err
}

func TestListsBoundTheArgumentsTheyRead(t *testing.T) {
	lane.Integration(t)
	const size, shown, requests = 1_000_000, display.ListBudget / 1_000_000, 6
	a := newArgumentsTest(t, 1)
	s := a.Servers()[0]
	form := "choice=approve"
	var last uint64
	for range requests {
		last = must(a.write(500, size))
		form += fmt.Sprintf("&ballot=%d.%0192d", last, 0)
	}
	must(a.write(5, 100))
	a.byAuthority(ledger.KindRoleSet, &ledger.RoleSetBody{ID: a.approvers[0], Roles: []roles.Role{roles.Approver, roles.Auditor}})
	session, digest := authn.NewSessionToken(a.Tenant)
	a.relay(0, &kind.SessionBody{Human: a.approvers[0], Token: digest, Duration: int64(time.Hour), Method: kind.SignInDev})

	var read atomic.Int64
	approvals := s.approvalConfig()
	approvals.OpenAddendum = func(id nhi.Digest, tenant nhi.ID, sealed keyring.SealedAddendum) (nhi.Addendum, error) {
		read.Add(int64(len(sealed.Ciphertext)))
		return s.openAddendum(id, tenant, sealed)
	}
	pages := must(console.New(console.Config{
		Conn: countingConn{a.dial(0, "", false), &read}, Approvals: approvalapi.New(approvals), URL: "http://localhost",
		Logger: slog.Default(), Secret: func() []byte { return make([]byte, 32) }, Roster: s.names.Roster,
	}))
	for _, c := range []struct {
		method, path string
		copies       int // a timeline also reads the details of a request that needs approval
		sizes        int
	}{
		{"GET", "/timeline?agent=" + a.bot.id.String(), 2, requests - shown},
		{"GET", "/events?format=csv&kind=" + kind.Request, 2, requests - shown},
		{"GET", "/approvals?format=csv", 1, requests - shown},
		{"POST", "/approvals?" + form, 1, requests},
	} {
		path, body := c.path, ""
		if c.method == "POST" {
			path, body, _ = strings.Cut(path, "?")
		}
		req := httptest.NewRequest(c.method, "http://localhost"+console.TenantPath(a.Tenant, path), strings.NewReader(body))
		req.Header.Set("Content-Type", "application/x-www-form-urlencoded")
		req.AddCookie(&http.Cookie{Name: "creto-session", Value: session})
		w := httptest.NewRecorder()
		read.Store(0)
		pages.ServeHTTP(w, req)
		sizes := strings.Count(strings.ReplaceAll(w.Body.String(), ",", ""), "The arguments have 1000000 bytes")
		if most := int64(c.copies * display.ListBudget); w.Code != http.StatusOK || read.Load() > most || sizes != c.sizes {
			t.Errorf("%s %s: got status %d, %d bytes read and %d sizes, want 200, at most %d and %d", c.method, path, w.Code, read.Load(), sizes, most, c.sizes)
		}
	}

	// The CLI's timeline has all arguments.
	page := must((&timeline.Reader{Conn: a.reader, Tenant: a.Tenant}).Page(t.Context(), timeline.Query{Identity: a.bot.id}))
	if n := len(slices.DeleteFunc(page.Rows, func(r timeline.Row) bool { return !strings.Contains(r.Text.String(), argumentsMarker) })); n != requests+1 {
		t.Errorf("got %d rows with arguments, want %d", n, requests+1)
	}

	// A reader who has a turn gets no second one.
	ctx, cancel := context.WithCancel(t.Context())
	defer must(s.domains.Reads.Wait(ctx, a.approvers[0]))()
	cancel()
	err := approvalapi.New(approvals).Current(t.Context(), a.Tenant, func(state *approvalapi.State) error {
		state.TakeTurns(ctx, a.approvers[0])
		read.Store(0)
		_, err := state.Detail(last, nhi.ID{})
		return err
	})
	if err == nil || read.Load() != 0 {
		t.Errorf("without a turn: got %v and %d bytes read, want an error and none", err, read.Load())
	}
}
