package server

import (
	"bytes"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/creto-systems/creto/evidence"
	"github.com/creto-systems/creto/evidence/approval"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/backup"
	"github.com/creto-systems/creto/ledger/keyring"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/registry"
	"github.com/creto-systems/creto/oversight"
	"github.com/creto-systems/creto/oversight/approvalapi"
	"github.com/creto-systems/creto/oversight/kind"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	"github.com/creto-systems/creto/test/lane"
)

const argumentsMarker = "customer-4f1c9a7e@example.test"

// argumentsTest sends payments with erasable arguments through a follower, if there is one.
type argumentsTest struct {
	*approvalTest
	node   int
	agent  cretov1.ApprovalServiceClient
	reader *grpc.ClientConn
}

func newArgumentsTest(t *testing.T, nodes int) *argumentsTest {
	a := &argumentsTest{approvalTest: newApprovalTest(t, nodes)}
	a.node = max(0, slices.IndexFunc(a.Servers(), func(s *Server) bool { return !s.raft.Leading() }))
	a.url = a.Servers()[a.node].APIURL() + "/v1/tenants/-"
	a.agent, a.reader = cretov1.NewApprovalServiceClient(a.dial(a.node, a.bot.token, false)), a.dial(a.node, a.ReadToken, false)
	return a
}

func (a *argumentsTest) check(err error) {
	a.t.Helper()
	if err != nil {
		a.t.Fatal(err)
	}
}

// action returns a payment whose canonical arguments have size bytes and contain the marker.
func (a *argumentsTest) action(amount, size int) *cretov1.ApprovalAction {
	start := fmt.Sprintf(`{"amount":%d,"payee":%q,"text":"`, amount, argumentsMarker)
	return &cretov1.ApprovalAction{
		Operation: "pay", Resource: "account:" + a.bot.account.String(), Erasable: true,
		Parameters: start + strings.Repeat("x", size-len(start)-2) + `"}`,
	}
}

func (a *argumentsTest) request(action *cretov1.ApprovalAction, supersedes uint64) (uint64, error) {
	r, err := a.agent.RequestApproval(a.t.Context(), &cretov1.RequestApprovalRequest{
		Tenant: a.Tenant[:], Action: action, IdempotencyKey: rand.Text(), ExecutionId: rand.Text(), Supersedes: supersedes,
		Reason: strings.Repeat("r", 16<<10), Checkpoint: make([]byte, 64<<10),
	})
	return r.GetDetail().GetApproval().GetRequestId(), err
}

func (a *argumentsTest) mustRequest(action *cretov1.ApprovalAction, supersedes uint64) uint64 {
	a.t.Helper()
	id, err := a.request(action, supersedes)
	a.check(err)
	return id
}

func (a *argumentsTest) suggest(id uint64, action *cretov1.ApprovalAction) {
	a.t.Helper()
	addendum, digest := approvalapi.NewAddendum([]byte(action.GetParameters()))
	body := &kind.DecideBody{Choice: kind.Edit, Arguments: digest, By: a.by(0)}
	a.check(a.Servers()[a.node].newApprovalService().Current(a.t.Context(), a.Tenant, func(s *approvalapi.State) error {
		request, _ := oversight.GetApproval(s.View, id)
		body.Ballots = []kind.Ballot{request.Ballot()}
		return nil
	}))
	a.relay(a.node, body, addendum)
}

func (a *argumentsTest) claim(id uint64, action *cretov1.ApprovalAction) error {
	_, err := a.agent.ClaimApproval(a.t.Context(), &cretov1.ClaimApprovalRequest{Tenant: a.Tenant[:], RequestId: id, Action: action, ExecutionId: rand.Text()})
	return err
}

// states returns the state of the addenda of all leaves of a kind that have any, in order.
func (a *argumentsTest) states(kindName string) (states []string) {
	a.t.Helper()
	r, err := cretov1.NewEventServiceClient(a.reader).ListEvents(a.t.Context(), &cretov1.ListEventsRequest{Tenant: a.Tenant[:], Filter: &cretov1.EventFilter{Kind: kindName}})
	a.check(err)
	for _, e := range r.GetEvents() {
		if state, _, _ := strings.Cut(e.GetAddendaState(), " "); state != "" {
			states = append(states, state)
		}
	}
	return states
}

// evidence returns a request's evidence file after verifying it.
func (a *argumentsTest) evidence(id uint64) []byte {
	a.t.Helper()
	file, err := approval.Fetch(a.t.Context(), a.reader, a.Tenant, id, approval.FetchOptions{})
	a.check(err)
	_, err = evidence.VerifyStream(a.t.Context(), bytes.NewReader(file), a.trust(a.reader), evidence.Options{})
	a.check(err)
	return file
}

func (a *argumentsTest) export() (file []byte) {
	a.t.Helper()
	stream, err := cretov1.NewLedgerServiceClient(a.reader).Export(a.t.Context(), &cretov1.ExportRequest{Tenant: a.Tenant[:], WithPayloads: true})
	a.check(err)
	for {
		chunk, err := stream.Recv()
		if errors.Is(err, io.EOF) {
			return file
		}
		a.check(err)
		file = append(file, chunk.GetData()...)
	}
}

// backupCopies makes a backup with its keyring, and counts the rows and decrypted addenda that contain the marker.
func (a *argumentsTest) backupCopies() (plain, sealed int) {
	a.t.Helper()
	const keyringTable, addendaTable = "\x10", "\x11"
	rows := map[string][]byte{}
	for _, keys := range []bool{false, true} {
		path := filepath.Join(a.t.TempDir(), "backup")
		a.backupOf(a.dial(a.node, "", true), keys, path)
		file, err := os.ReadFile(path)
		a.check(err)
		_, err = backup.Read(bytes.NewReader(file), func(key, value []byte) error {
			rows[string(key)] = bytes.Clone(value)
			return nil
		})
		a.check(err)
	}
	for key, value := range rows {
		plain += min(1, bytes.Count(slices.Concat([]byte(key), value), []byte(argumentsMarker)))
		if position, ok := strings.CutPrefix(key, addendaTable); ok {
			opened, err := keyring.OpenAddendum(a.Servers()[a.node].keys, a.LedgerID, a.Tenant, keyring.SealedAddendum{
				Digest: nhi.Digest(value), Ciphertext: value[len(nhi.Digest{}):], WrappedKey: rows[keyringTable+position],
			})
			a.check(err)
			sealed += min(1, bytes.Count(opened.Data, []byte(argumentsMarker)))
		}
	}
	return plain, sealed
}

// The largest arguments are requested over HTTP, edited, requested again over gRPC, approved, claimed
// and erased, all through a follower.
func TestLargestArgumentsAreErased(t *testing.T) {
	lane.Integration(t)
	a := newArgumentsTest(t, 3)
	first, edited := a.action(900, kind.MaxArguments), a.action(500, kind.MaxArguments)
	code, values := a.call(a.bot.token, "POST /approvals", fmt.Sprintf(
		`{"action": {"operation": "pay", "resource": %q, "parameters": %q, "erasable": true}, "idempotency_key": "k"}`, first.GetResource(), first.GetParameters()))
	original, err := strconv.ParseUint(values["detail.approval.request_id"], 10, 64)
	if err != nil {
		t.Fatalf("got status %d, %.500v, want a request", code, values)
	}
	a.suggest(original, edited)
	id := a.mustRequest(edited, original)
	a.approve(a.node, 0, id)
	a.approve(a.node, 1, id)
	a.check(a.claim(id, edited))

	if !bytes.Contains(a.evidence(id), []byte(argumentsMarker)) {
		t.Error("before the erasure, the evidence lacks the marker")
	}
	if plain, sealed := a.backupCopies(); plain != 0 || sealed != 3 {
		t.Errorf("before the erasure: got %d plain and %d sealed copies in a backup, want 0 and 3", plain, sealed)
	}

	a.byAuthority(registry.KindErase, &registry.EraseBody{Index: id})
	for name, file := range map[string][]byte{"evidence": a.evidence(id), "original's evidence": a.evidence(original), "export": a.export()} {
		if len(file) == 0 || bytes.Contains(file, []byte(argumentsMarker)) {
			t.Errorf("the %s has %d bytes, want some and no marker", name, len(file))
		}
	}
	if plain, sealed := a.backupCopies(); plain != 0 || sealed != 0 {
		t.Errorf("after the erasure: got %d plain and %d sealed copies in a backup, want none", plain, sealed)
	}
}

func TestErasingAnAgentErasesItsArguments(t *testing.T) {
	lane.Integration(t)
	a := newArgumentsTest(t, 1)
	a.mustRequest(a.action(5, 100), 0)
	if _, err := a.request(a.action(5000, 100), 0); status.Code(err) != codes.PermissionDenied {
		t.Errorf("got %v, want the payment denied", err)
	}
	a.suggest(a.mustRequest(a.action(900, 100), 0), a.action(500, 100))
	approved := a.mustRequest(a.action(200, 100), 0)
	a.approve(0, 0, approved)
	a.approve(0, 1, approved)
	if plain, sealed := a.backupCopies(); plain != 0 || sealed != 5 {
		t.Errorf("got %d plain and %d sealed copies, want 0 and 5", plain, sealed)
	}

	a.byAuthority(ledger.KindEraseSubject, &ledger.EraseSubjectBody{Subject: a.bot.id})
	eventually(t, "the erasure", func() bool {
		_, _ = a.Servers()[0].retain(t.Context(), billingHolds{}) // without waiting for the leader's next round
		return !slices.Contains(a.states(kind.Request), "present")
	})
	if plain, sealed := a.backupCopies(); plain != 0 || sealed != 0 {
		t.Errorf("after the erasure: got %d plain and %d sealed copies, want none", plain, sealed)
	}
	if err := a.claim(approved, a.action(200, 100)); err == nil || !strings.Contains(err.Error(), "erased") {
		t.Errorf("claim: got %v, want a refusal that names the erasure", err)
	}
}

func TestArgumentsOfAllowedCallsExpire(t *testing.T) {
	lane.Integration(t)
	a := newArgumentsTest(t, 1)
	allowed := a.mustRequest(a.action(5, 100), 0)
	a.mustRequest(a.action(500, 100), 0)
	if _, err := a.request(a.action(5000, 100), 0); err == nil {
		t.Fatal("a forbidden payment was accepted")
	}
	a.byAuthority(ledger.KindRetentionSet, &ledger.RetentionBody{Classes: []ledger.ClassDays{{Class: ledger.RetainArguments, Days: 1}}})
	a.Clock.Advance(26 * time.Hour)
	want := []string{"erased", "present", "present"}
	eventually(t, fmt.Sprint("the states ", want), func() bool {
		_, _ = a.Servers()[0].retain(t.Context(), billingHolds{})
		return slices.Equal(a.states(kind.Request), want)
	})
	r, err := cretov1.NewRetentionServiceClient(a.reader).GetRetention(t.Context(), &cretov1.GetRetentionRequest{Tenant: a.Tenant[:]})
	a.check(err)
	if c := r.GetClasses()[len(r.GetClasses())-1]; c.GetName() != "arguments" || c.GetPruned() != 1 || r.GetWholeFromIndex() != 0 {
		t.Errorf("got %v, want one call's arguments expired and no leaf pruned", r)
	}
	a.check(a.Servers()[0].surveyRetention(t.Context()))
	if bytes.Contains(a.evidence(allowed), []byte(argumentsMarker)) {
		t.Error("the evidence contains expired arguments")
	}
}

// Only erasable arguments at level 4 can exceed nhi.MaxAddendumBytes.
func TestOtherAddendaKeepTheirLimit(t *testing.T) {
	lane.Integration(t)
	a := newArgumentsTest(t, 1)
	addendum, digest := approvalapi.NewAddendum(make([]byte, nhi.MaxAddendumBytes+1))
	action, err := kind.NewAction(a.bot.id, "pay", "r", "", nil)
	a.check(err)
	for name, e := range map[string]*nhi.Event{
		"a name":   registers(a.cluster, nhi.ID{9}),
		"a reason": a.event(a.Tenant, a.bot.id, kind.Request, &kind.RequestBody{Action: *action, Rendered: nhi.Digest{1}, Reasoning: digest}),
	} {
		e.Addenda = []nhi.Digest{digest}
		envelope := a.sign(a.AuthorityKey, e)
		envelope.Addenda = []*cretov1.Addenda{{Items: []*cretov1.Addendum{{Salt: addendum.Salt[:], Data: addendum.Data}}}}
		_, err := cretov1.NewEventServiceClient(a.reader).Submit(t.Context(), &cretov1.SubmitRequest{Tenant: a.Tenant[:], Envelopes: []*cretov1.Envelope{envelope}})
		if status.Code(err) != codes.InvalidArgument || !strings.Contains(err.Error(), "at most 131072 bytes") {
			t.Errorf("%s: got %v, want InvalidArgument with the limit", name, err)
		}
	}
}
