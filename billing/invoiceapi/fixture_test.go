package invoiceapi

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"net"
	"slices"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/test/bufconn"

	"github.com/creto-systems/creto/access/signin"
	"github.com/creto-systems/creto/billing"
	"github.com/creto-systems/creto/billing/invoice"
	"github.com/creto-systems/creto/billing/invoicing"
	"github.com/creto-systems/creto/billing/lost"
	"github.com/creto-systems/creto/billing/stripe"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/keyring"
	"github.com/creto-systems/creto/ledger/ledgertest"
	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/meter"
	"github.com/creto-systems/creto/meter/catalog"
	"github.com/creto-systems/creto/meter/customer"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/meter/price"
	"github.com/creto-systems/creto/meter/scan"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/authz/roles"
	"github.com/creto-systems/creto/nhi/registry"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	creto "github.com/creto-systems/creto/sdk/go"
)

const testBook = `
id: standard
currency: EUR
effective: 2026-01-01
charges:
  - {id: small, meter: tokens, where: {model: [small]}, tiers: [{up_to: 500, price: 0.02}, {price: 0.01}]}
  - {id: other, meter: tokens, ceiling: true, tiers: [{price: 0.05}]}
  - {id: peak, meter: peak, tiers: [{price: 0.1}]}
  - {id: calls, meter: calls, tiers: [{price: 0.3}], event: {fee: 0.05, maximum: 2}}
`

// world is a ledger with a stored price book, and InvoiceService on it. Its ledger starts in January 2026.
type world struct {
	*ledgertest.Fixture
	service *service
	conn    *grpc.ClientConn
	kek     *keyring.FileKEK
	book    *price.Book
	clerk   *ledgertest.Identity

	recorded []json.RawMessage // drafts that bill issues in place of its next ones
}

func newWorld(t testing.TB) *world { return newWorldAt(t, level.Supported) }

func newWorldAt(t testing.TB, active uint32) *world {
	m := meter.New()
	return newWorldWith(t, m, ledgertest.Options{Level: active, Kinds: billingKinds(m)})
}

func billingKinds(m *meter.Meter) []ledger.Kind {
	return slices.Concat(m.Kinds(), catalog.New().Kinds(), customer.New(m).Kinds(), billing.New(m).Kinds(), stripe.New(m).Kinds(), lost.Kinds(), signin.Kinds(m),
		[]ledger.Kind{{Name: kindReview, Since: level.RestoreReviews, Handler: reviewer{}, InApply: true}})
}

func newWorldWith(t testing.TB, m *meter.Meter, o ledgertest.Options) *world {
	w := &world{Fixture: ledgertest.NewWith(t, o)}
	w.kek = must(keyring.NewFileKEK(ledgertest.Seed("kek")[:32], ledgertest.Random("kek")))(t)
	w.service = New(Config{
		Logs: w, Meter: m, Scans: scan.NewQueue(1), Now: func() int64 { return w.Now },
		Seal:    func(context.Context, int64) error { return w.forceSeal() },
		Publish: func(context.Context, nhi.ID) error { w.Seal(); return nil },
		Anchor:  func() (ledger.Anchor, error) { return w.Anchor(), nil },
		OpenAddendum: func(ledgerID nhi.Digest, tenant nhi.ID, sealed keyring.SealedAddendum) (nhi.Addendum, error) {
			return keyring.OpenAddendum(w.kek, ledgerID, tenant, sealed)
		},
		Issuer: func(context.Context, nhi.ID) (Issuer, error) { return w.issueEvent, nil },
	}).(*service)

	listener, server := bufconn.Listen(1<<20), grpc.NewServer()
	cretov1.RegisterInvoiceServiceServer(server, w.service)
	go server.Serve(listener)
	t.Cleanup(server.Stop)
	w.conn = must(grpc.NewClient("passthrough:///test", grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithContextDialer(func(ctx context.Context, _ string) (net.Conn, error) { return listener.DialContext(ctx) })))(t)
	t.Cleanup(func() { w.conn.Close() })

	w.clerk = w.Register("clerk", registry.Human)
	w.do(ledger.KindRoleSet, ledger.RoleSetBody{ID: w.clerk.ID, Roles: []roles.Role{roles.Billing}})
	w.book = w.activate(testBook)
	w.do(kind.MeterDefine, kind.MeterBody{Name: "peak", Version: 1, Unit: "unit", Aggregation: kind.Max})
	w.do(kind.PlanSet, kind.PlanBody{
		Name: "pro", Version: 1, Currency: "EUR", Months: 1, Fees: []kind.Fee{{Name: "base", Amount: 3100}}, Included: []kind.Included{{Meter: "tokens", Amount: 100}},
	})
	return w
}

func must[T any](v T, err error) func(testing.TB) T {
	return func(t testing.TB) T {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
		return v
	}
}

// Snapshot implements catalog.Logs.
func (w *world) Snapshot(_ context.Context, tenant nhi.ID, _ cretov1.Consistency, fn func(*ledger.Snapshot, ledger.Tenant, *cretov1.ReadInfo) error) error {
	snap := w.Read()
	defer snap.Close()
	owner, err := snap.Tenant(tenant)
	if err != nil {
		return err
	}
	head, err := snap.Head(owner.Slot)
	if err != nil {
		return err
	}
	return fn(snap, owner, &cretov1.ReadInfo{TreeSize: head.Size, TimeNs: snap.Time()})
}

func (w *world) forceSeal() error {
	w.Submit(w.SystemEvent(w.Node, ledger.KindAct, &ledger.ActBody{Method: "test"}))
	if !w.Seal().Sealed {
		return errors.New("nothing was sealed")
	}
	return nil
}

func (w *world) do(name string, body any) ledger.EventResult {
	w.T.Helper()
	return w.Accepted(w.Submit(w.Event(w.Authority, name, body))...)
}

// submitter lets package invoicing sign as the authority.
type submitter struct{ *world }

func (s submitter) Tenant() nhi.ID { return s.world.Tenant }

func (s submitter) Do(_ context.Context, name string, body []byte, _ ...creto.EventOption) (*creto.Result, error) {
	return &creto.Result{Outcome: s.do(name, body).Outcome}, nil
}

func (w *world) activate(text string) *price.Book {
	book := must(invoicing.ParseBook([]byte(text)))(w.T)
	body := must(invoicing.BookBody(book))(w.T)
	w.do(kind.BookPropose, body)
	if err := invoicing.StoreBook(w.T.Context(), submitter{w}, book); err != nil {
		w.T.Fatal(err)
	}
	if r := w.Submit(w.Event(w.clerk, kind.BookActivate, body))[0]; !r.Outcome.Accepted() { // a second book needs its kind
		w.do(kind.BookMark, kind.MarkBody{SHA256: body.SHA256, ID: body.ID})
		w.Accepted(w.Submit(w.Event(w.clerk, kind.BookActivate, body))...)
	}
	return book
}

func (w *world) issueEvent(_ context.Context, body, document []byte) (*cretov1.Result, error) {
	event, addendum := w.Event(w.Authority, kind.InvoiceIssue, body), nhi.Addendum{Data: document}
	event.Event.Addenda = []nhi.Digest{nhi.AddendumDigest(addendum)}
	r := w.submitWith(event, addendum)
	if !r.Outcome.Accepted() {
		why, _ := kind.DecodeRefusal(r.Detail)
		return nil, errors.New(why.Hint)
	}
	return &cretov1.Result{Index: r.Index, TimeNs: r.Time, Detail: r.Detail}, nil
}

// submitWith submits an event that names one addendum.
func (w *world) submitWith(event ledgertest.Signed, addendum nhi.Addendum) ledger.EventResult {
	sealed := must(keyring.SealAddendum(w.kek, ledgertest.Random("seal"), w.LedgerID, w.Tenant, addendum))(w.T)
	return w.SubmitCommand(&ledger.Command{
		Tenant: w.Tenant, Envelopes: [][]byte{w.Sign(event)}, Verdicts: w.Verdicts(w.Tenant, 1), Addenda: []ledger.SealedAddenda{{Sealed: []keyring.SealedAddendum{sealed}}},
	})[0]
}

// addCustomer creates a customer whose ID is also that of its account, and whose name is its external ID.
func (w *world) addCustomer(name string) nhi.ID {
	id := ledgertest.ID(name)
	w.do(kind.Account, kind.AccountBody{ID: id, Type: "org"})
	w.do(kind.CustomerSet, kind.CustomerBody{ID: id, Account: id, Currency: "EUR", Externals: []nhi.Digest{kind.External(w.Tenant, kind.ExternalCustomer, name)}})
	return id
}

func (w *world) usageEvent(account nhi.ID, name string, n uint64, dims ...kind.Dim) ledgertest.Signed {
	event := w.Event(w.Authority, kind.Usage, kind.UsageBody{Quantities: []verify.Quantity{{Meter: name, N: n}}, Dims: dims})
	event.Event.Account = account
	return event
}

func (w *world) use(account nhi.ID, name string, n uint64, dims ...kind.Dim) uint64 {
	w.T.Helper()
	return w.Accepted(w.Submit(w.usageEvent(account, name, n, dims...))...).Index
}

func (w *world) useExternal(id, name string, n uint64) uint64 {
	w.T.Helper()
	event := w.Event(w.Authority, kind.ExternalUsage, kind.ExternalUsageBody{
		External: kind.External(w.Tenant, kind.ExternalCustomer, id), Quantities: map[string]uint64{name: n}, Dims: map[string]string{"model": "small"},
	})
	event.Event.Account = w.Tenant
	return w.Accepted(w.Submit(event)...).Index
}

func (w *world) reverse(index uint64, reason string) {
	w.T.Helper()
	event := w.Event(w.Authority, kind.Reverse, kind.ReverseBody{Index: index, Reason: reason})
	target := w.Stored(index)
	if event.Event.Account = target.Leaf.Account; target.Leaf.Kind == kind.ExternalUsage {
		event.Event.Account = must(kind.DecodeCharged(target.Detail))(w.T).Account
	}
	w.Accepted(w.Submit(event)...)
}

func day(month time.Month, day int) int64 {
	return time.Date(2026, month, day, 0, 0, 0, 0, time.UTC).UnixNano()
}

func (w *world) request(who nhi.ID, period string) *cretov1.InvoiceRequest {
	return &cretov1.InvoiceRequest{Tenant: w.Tenant[:], Customer: who[:], Period: period, Options: &cretov1.InvoiceOptions{
		Seller: "Seller Ltd", Buyer: "Buyer " + who.String(), Taxes: []*cretov1.InvoiceRate{{Name: "VAT", Percent: "19"}},
	}}
}

func (w *world) parse(r *cretov1.InvoiceResult, err error) *invoice.Invoice {
	w.T.Helper()
	return must(invoicing.Parse([]byte(must(r, err)(w.T).GetDocument())))(w.T)
}

func (w *world) preview(who nhi.ID, period string) *invoice.Invoice {
	w.T.Helper()
	return w.parse(w.service.PreviewInvoice(w.T.Context(), w.request(who, period)))
}

func (w *world) issue(who nhi.ID, period string) *invoice.Invoice {
	w.T.Helper()
	return w.parse(w.service.IssueInvoice(w.T.Context(), w.request(who, period)))
}

// issueAsIs issues a document without the server computing it, as a dishonest seller could.
func (w *world) issueAsIs(inv *invoice.Invoice) {
	w.T.Helper()
	body := must(invoicing.IssueRequest{Invoice: inv}.Body())(w.T)
	r := w.do(kind.InvoiceIssue, body)
	w.setIssued(inv, r.Detail)
}

// setIssued completes an invoice whose event was accepted with a detail.
func (w *world) setIssued(inv *invoice.Invoice, detail []byte) {
	must(0, w.service.withSession(w.T.Context(), w.Tenant[:], nil, func(s *session) error {
		record, err := invoicing.FetchIssued(w.T.Context(), s.client, w.Tenant, detail)
		invoicing.SetIssued(inv, record)
		return err
	}))(w.T)
}

func (w *world) evidence(inv *invoice.Invoice) (file []byte) {
	w.T.Helper()
	problems := must(invoicing.FetchEvidence(w.T.Context(), w.conn, invoicing.EvidenceRequest{
		Tenant: w.Tenant, Invoices: []*invoice.Invoice{inv}, Progress: func(uint64, uint64) {},
		Write: func(_ int, data []byte) error { file = append(file, data...); return nil },
	}))(w.T)
	return must(file, problems[0])(w.T)
}

// check verifies an invoice offline against its evidence.
func (w *world) check(inv *invoice.Invoice, file []byte) (*invoicing.CheckResult, error) {
	e, err := invoicing.OpenEvidence(bytes.NewReader(file), inv, w.Trust())
	if err != nil {
		return nil, err
	}
	return invoicing.New(invoicing.Config{}).Check(w.T.Context(), invoicing.Source{Invoice: inv, Log: e, Book: e.Book}, nil)
}

// export is a completeness file. It implements invoicing.Log.
type export struct {
	file  []byte
	trust *verify.Trust
}

func (w *world) export(from, to int64) export {
	w.T.Helper()
	if err := w.forceSeal(); err != nil {
		w.T.Fatal(err)
	}
	snap := w.Read()
	defer snap.Close()
	var file bytes.Buffer
	err := snap.WriteCompleteness(&file, must(snap.Tenant(w.Tenant))(w.T), from, to, w.Anchor(), true, nil)
	return must(export{file.Bytes(), w.Trust()}, err)(w.T)
}

func (e export) Header() *verify.CompletenessHeader {
	h, _ := verify.ReadCompletenessHeader(bytes.NewReader(e.file))
	return h
}

func (e export) Verify(_ context.Context, visit func(*verify.Leaf, []byte) error) (*verify.Report, error) {
	return verify.VerifyCompleteness(bytes.NewReader(e.file), e.trust, verify.Options{
		Visit: func(leaf *verify.Leaf, _, payload []byte) error { return visit(leaf, payload) },
	})
}

// draftFromExport computes an invoice as the CLI does, from the whole log and the public API.
func (w *world) draftFromExport(who nhi.ID, log export) (inv *invoice.Invoice) {
	w.T.Helper()
	err := w.service.withSession(w.T.Context(), w.Tenant[:], nil, func(s *session) (err error) {
		inv, err = invoicing.New(invoicing.Config{
			Call: func(ctx context.Context, fn func(context.Context, invoicing.Client) error) error {
				return fn(ctx, s.client)
			},
		}).Draft(w.T.Context(), invoicing.DraftRequest{
			Log: log, Book: w.book, Customer: &who, Taxes: []price.Tax{{Name: "VAT", Percent: price.Int(19)}},
		})
		return err
	})
	return must(inv, err)(w.T)
}

func wantCode(t *testing.T, err error, code invoicing.Code) {
	t.Helper()
	if e, ok := errors.AsType[*invoicing.Error](err); !ok || e.Code != code {
		t.Errorf("got %v, want an error with code %d", err, code)
	}
}
