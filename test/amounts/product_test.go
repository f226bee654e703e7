package amounts

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"math/big"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/test/bufconn"

	"github.com/creto-systems/creto/billing"
	"github.com/creto-systems/creto/billing/cost"
	"github.com/creto-systems/creto/billing/invoice"
	"github.com/creto-systems/creto/billing/invoiceapi"
	"github.com/creto-systems/creto/billing/invoicing"
	"github.com/creto-systems/creto/gateway/repricing"
	"github.com/creto-systems/creto/internal/bucket"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/keyring"
	"github.com/creto-systems/creto/ledger/ledgertest"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/meter/price"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/authz/roles"
	"github.com/creto-systems/creto/nhi/registry"
	"github.com/creto-systems/creto/ops/archive"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	"github.com/creto-systems/creto/server/domains"
	"github.com/creto-systems/creto/server/rest"
)

const (
	usd  = "cost_usd"
	cent = 10_000_000
	day  = 24 * time.Hour
)

// product is a tenant whose team has a customer, and an agent that calls models.
type product struct {
	*ledgertest.Fixture
	domains  *domains.Domains
	conn     *grpc.ClientConn
	http     http.Handler
	invoices invoiceapi.Server
	archiver *archive.Archiver
	budgets  repricing.Budgets
	kek      *keyring.FileKEK
	tenant   ledger.Tenant

	team, customer, own nhi.ID
	ada, bot, gateway   *ledgertest.Identity
	link                *ledgertest.Link
	token               nhi.Digest
	tokenDay            int64

	keepsIndices bool // the log has as many leaves as in release 0.8, so a second book stays inactive
}

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func newProduct(t testing.TB, active uint32) (p *product, stop func()) {
	p = &product{domains: domains.New(), team: ledgertest.ID("team"), customer: ledgertest.ID("customer"), own: ledgertest.ID("own")}
	dir := must(os.MkdirTemp("", "amounts"))
	ctx, cancel := context.WithCancel(t.Context())
	objects := must(bucket.Open("file://" + dir))
	reader := archive.NewReader(ctx, objects)
	p.Fixture = ledgertest.NewWith(t, ledgertest.Options{Level: active, Kinds: p.domains.Kinds(), Config: func(c *ledger.Config) {
		c.Tree, c.Archive, c.LazySignatures = domains.Tree, reader, true
	}})
	p.archiver = archive.New(archive.Config{Log: p.Log, Cluster: cluster{p}, Bucket: objects, Reader: reader, KeepLocal: 5 * day, Logger: slog.New(slog.DiscardHandler)})
	p.kek = must(keyring.NewFileKEK(ledgertest.Seed("kek")[:32], ledgertest.Random("kek")))
	p.budgets.Meter = p.domains.Meter
	p.read(func(s *ledger.Snapshot) { p.tenant = must(s.Tenant(p.Tenant)) })
	server := p.serve(ctx)

	p.ada, p.bot, p.gateway = p.Register("ada", registry.Human), p.Register("bot", registry.Agent), p.Register("gateway", registry.Service)
	p.do(ledger.KindRoleSet, &ledger.RoleSetBody{ID: p.ada.ID, Roles: []roles.Role{roles.Billing}})
	p.do(ledger.KindRoleSet, &ledger.RoleSetBody{ID: p.gateway.ID, Roles: []roles.Role{roles.Inference}})
	p.do(kind.Account, kind.AccountBody{ID: p.team, Type: "team"})
	p.do(kind.Account, kind.AccountBody{ID: p.customer, Parent: p.team, Type: "org"})
	p.do(kind.Account, kind.AccountBody{ID: p.own, Parent: p.team, Type: "agent"})
	p.do(kind.CustomerSet, kind.CustomerBody{ID: p.customer, Account: p.customer, Currency: "USD"})
	return p, func() {
		cancel()
		server.Stop()
		if err := errors.Join(p.conn.Close(), os.RemoveAll(dir)); err != nil {
			t.Error(err)
		}
	}
}

func (p *product) serve(ctx context.Context) *grpc.Server {
	d, listener, server := p.domains, bufconn.Listen(1<<16), grpc.NewServer()
	d.Meter.RegisterService(server, p, d.Scans)
	d.Catalog.RegisterService(server, d.Meter, p, p, d.Scans)
	d.Customers.RegisterService(server, p)
	billing.New(d.Meter).RegisterService(server, d.Meter, p)
	p.invoices = invoiceapi.New(invoiceapi.Config{
		Logs: p, Meter: d.Meter, Scans: d.Scans, Now: func() int64 { return p.Now },
		Seal:    func(context.Context, int64) error { p.stamp(); p.Seal(); return nil },
		Publish: func(context.Context, nhi.ID) error { p.Seal(); return nil },
		Anchor:  func() (ledger.Anchor, error) { return p.Anchor(), nil },
		OpenAddendum: func(id nhi.Digest, tenant nhi.ID, sealed keyring.SealedAddendum) (nhi.Addendum, error) {
			return keyring.OpenAddendum(p.kek, id, tenant, sealed)
		},
		Issuer: func(context.Context, nhi.ID) (invoiceapi.Issuer, error) { return p.issueEvent, nil },
	})
	cretov1.RegisterInvoiceServiceServer(server, p.invoices)
	go server.Serve(listener)
	p.conn = must(grpc.NewClient("passthrough:///test", grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithContextDialer(func(ctx context.Context, _ string) (net.Conn, error) { return listener.DialContext(ctx) })))
	p.http = must(rest.New(ctx, rest.Config{
		Conn: p.conn, Opens: func(context.Context, nhi.ID, string) bool { return true },
		Token: func(context.Context, string) *registry.Token { return nil },
	}))
	return server
}

func (p *product) read(fn func(*ledger.Snapshot)) {
	s := p.Read()
	defer s.Close()
	fn(s)
}

// Snapshot implements catalog.Logs.
func (p *product) Snapshot(_ context.Context, _ nhi.ID, _ cretov1.Consistency, fn func(*ledger.Snapshot, ledger.Tenant, *cretov1.ReadInfo) error) (err error) {
	p.read(func(s *ledger.Snapshot) {
		err = fn(s, p.tenant, &cretov1.ReadInfo{TreeSize: must(s.Head(p.Slot)).Size, TimeNs: s.Time()})
	})
	return err
}

// View implements meter.Reads.
func (p *product) View(ctx context.Context, tenant nhi.ID, c cretov1.Consistency, fn func(ledger.View, *cretov1.ReadInfo) error) error {
	return p.Snapshot(ctx, tenant, c, func(s *ledger.Snapshot, t ledger.Tenant, info *cretov1.ReadInfo) error {
		return fn(must(s.View(t)), info)
	})
}

// cluster implements archive.Cluster.
type cluster struct{ p *product }

func (cluster) Leading() bool                  { return true }
func (cluster) Audited(context.Context) uint64 { return 0 }
func (c cluster) Now() int64                   { return c.p.Now }

func (c cluster) Propose(_ context.Context, command *ledger.Command) (any, error) {
	return c.p.TryApply(command)
}

func (c cluster) Anchor(context.Context, nhi.ID, uint64) (ledger.Anchor, error) {
	c.p.Seal()
	return c.p.Fixture.Anchor(), nil
}

// stamp brings the ledger's time to the clock.
func (p *product) stamp() {
	p.Submit(p.SystemEvent(p.Node, ledger.KindAct, &ledger.ActBody{Method: "test"}))
}

func (p *product) do(name string, body any) ledger.EventResult {
	return p.accepted(p.Submit(p.Event(p.Authority, name, body))[0])
}

func (p *product) accepted(r ledger.EventResult) ledger.EventResult {
	if r.State != ledger.Sequenced || !r.Outcome.Accepted() {
		panic(fmt.Errorf("%s: %s, %s, %v: %q", r.Kind, r.State, r.Outcome, r.Err, r.Detail))
	}
	return r
}

// submit prices an event as the leader does, and applies it.
func (p *product) submit(e ledgertest.Signed) ledger.EventResult {
	p.WithView(p.Tenant, func(v ledger.View) {
		knows := func(name string) bool { _, ok := p.Log.Kind(name); return ok }
		p.Verdict.Quotes = must(p.domains.Pricer(knows)(v, p.Now)(must(nhi.DecodeEvent(p.Payload(e))), nil))
	})
	defer func() { p.Verdict.Quotes = "" }()
	return p.Submit(e)[0]
}

// relay submits an event that the gateway signs for the agent.
func (p *product) relay(name string, body any) uint64 {
	if today := p.Now / int64(day); p.tokenDay != today {
		p.tokenDay, p.link = today, p.Delegate(nil, p.ada, p.bot, nil)
		p.token[0]++
		p.do(registry.KindTokenCreate, &registry.TokenCreateBody{
			Token: p.token, Agent: p.bot.ID, Link: p.link.ID, Account: p.own,
			Actions: []string{kind.DataInternal.Action(), "inference.*"}, Expires: p.Now + int64(day),
		})
	}
	s := p.Under(p.link, p.gateway, name, p.own, body)
	s.Event.Agent, s.Event.Gateway = p.bot.ID, &nhi.Gateway{Token: p.token, Intent: sha256.Sum256(s.Event.ID[:])}
	return p.accepted(p.Submit(s)[0]).Index
}

// approve publishes a version of a book.
func (p *product) approve(text string) *price.Book {
	book := must(price.ParseBook([]byte(text)))
	body := must(invoicing.BookBody(book))
	p.do(kind.BookPropose, body)
	p.do(kind.BookStore, kind.BookTextBody{SHA256: body.SHA256, Parts: 1, Text: book.Canonical()})
	if r := p.Submit(p.Event(p.ada, kind.BookActivate, body))[0]; !r.Outcome.Accepted() && !p.keepsIndices { // a second book needs its kind
		p.do(kind.BookMark, kind.MarkBody{SHA256: body.SHA256, ID: body.ID})
		p.accepted(p.Submit(p.Event(p.ada, kind.BookActivate, body))[0])
	}
	return book
}

// reprice does what the leader does after a price is approved. It returns the number of events.
func (p *product) reprice() int {
	var events []kind.RepriceBody
	p.read(func(s *ledger.Snapshot) { events = must(p.budgets.Plan(p.T.Context(), s, p.tenant)) })
	for i, body := range events {
		index := p.accepted(p.Submit(p.Event(p.Node, kind.CallReprice, body))[0]).Index
		if i+1 < len(events) {
			events[i+1].Previous = index
		}
	}
	return len(events)
}

// evict archives the log, and returns how many events have left the nodes so far.
func (p *product) evict() (evicted uint64) {
	for must(p.archiver.Round(p.T.Context())) {
	}
	p.read(func(s *ledger.Snapshot) { evicted = must(s.ArchiveStatus(p.Slot)).Evicted })
	return evicted
}

func (p *product) issueEvent(ctx context.Context, body, document []byte) (*cretov1.Result, error) {
	if err := p.invoices.Screen(ctx, &nhi.Event{Tenant: p.Tenant, Kind: kind.InvoiceIssue, Body: body}, []nhi.Addendum{{Data: document}}); err != nil {
		return nil, err
	}
	return p.commitInvoice(body, document)
}

func (p *product) commitInvoice(body, document []byte) (*cretov1.Result, error) {
	event, addendum := p.Event(p.Authority, kind.InvoiceIssue, body), nhi.Addendum{Data: document}
	event.Event.Addenda = []nhi.Digest{nhi.AddendumDigest(addendum)}
	sealed := must(keyring.SealAddendum(p.kek, ledgertest.Random("seal"), p.LedgerID, p.Tenant, addendum))
	r := p.SubmitCommand(&ledger.Command{
		Tenant: p.Tenant, Envelopes: [][]byte{p.Sign(event)}, Verdicts: p.Verdicts(p.Tenant, 1), Addenda: []ledger.SealedAddenda{{Sealed: []keyring.SealedAddendum{sealed}}},
	})[0]
	if !r.Outcome.Accepted() {
		return nil, fmt.Errorf("invoice.issue: %s: %q", r.Outcome, r.Detail)
	}
	return &cretov1.Result{Index: r.Index, TimeNs: r.Time, Detail: r.Detail}, nil
}

// issue issues the customer's invoice, and verifies it offline. It returns nil if there is nothing to bill.
// With a recorded draft, it issues that in place of the current one.
func (p *product) issue(from, to time.Time, interim bool, recorded json.RawMessage) *invoice.Invoice {
	ctx := p.T.Context()
	client := cretov1.NewInvoiceServiceClient(p.conn)
	call := client.IssueInvoice
	if recorded != nil {
		call = client.PreviewInvoice
	}
	r := must(call(ctx, &cretov1.InvoiceRequest{
		Tenant: p.Tenant[:], Customer: p.customer[:],
		Options: &cretov1.InvoiceOptions{
			BookId: "sales", FromNs: new(from.UnixNano()), ToNs: to.UnixNano(), Interim: interim, LeaveUnpriced: true,
		},
	}))
	var inv *invoice.Invoice
	switch {
	case string(recorded) == "null" || recorded == nil && r.GetNothingToBill():
		return nil
	case recorded != nil:
		inv = p.issueRecorded(recorded)
	default:
		inv = must(invoicing.Parse([]byte(r.GetDocument())))
	}
	p.verify(inv)
	return inv
}

// verify checks an invoice offline against its evidence.
func (p *product) verify(inv *invoice.Invoice) {
	ctx := p.T.Context()
	var file []byte
	problems := must(invoicing.FetchEvidence(ctx, p.conn, invoicing.EvidenceRequest{
		Tenant: p.Tenant, Invoices: []*invoice.Invoice{inv}, Progress: func(uint64, uint64) {},
		Write: func(_ int, data []byte) error { file = append(file, data...); return nil },
	}))
	e := must(invoicing.OpenEvidence(bytes.NewReader(must(file, problems[0])), inv, p.Trust()))
	must(invoicing.New(invoicing.Config{}).Check(ctx, invoicing.Source{Invoice: inv, Log: e, Book: e.Book}, nil))
}

type entitlement struct {
	HasAccess      bool
	Usage, Balance json.Number
}

// entitlements returns the customer's entitlements, as OpenMeter's clients get them.
func (p *product) entitlements() map[string]entitlement {
	req := httptest.NewRequest(http.MethodGet, "/openmeter/api/v1/customers/"+p.customer.String()+"/access", nil)
	req.Header.Set("Authorization", "Bearer "+p.Tenant.String()+":test")
	w := httptest.NewRecorder()
	p.http.ServeHTTP(w, req)
	var body struct{ Entitlements map[string]entitlement }
	if err := json.Unmarshal(w.Body.Bytes(), &body); err != nil || w.Code != http.StatusOK {
		panic(fmt.Errorf("entitlements: status %d: %s", w.Code, w.Body))
	}
	return body.Entitlements
}

// spent returns what the team's budget has spent, as the overview shows it, in cents.
func (p *product) spent() (cents int64) {
	p.WithView(p.Tenant, func(v ledger.View) {
		cents = int64(must(p.domains.Meter.QueryQuota(v, p.team, usd, nhi.LinkID{}, p.Now))[0].Spent() / cent)
	})
	return cents
}

// cost returns the cost since a time by a book, or by the default one.
func (p *product) cost(from time.Time, book string) (amount *big.Rat, err error) {
	p.read(func(s *ledger.Snapshot) {
		var a *cost.Answer
		q := cost.Question{From: from.UnixNano(), BookID: book, Options: cost.Options{Books: p.domains.Books}}
		if a, err = cost.Query(p.T.Context(), s, p.tenant, q, s.Time()); err == nil {
			amount = number(a.Amount.String())
		}
	})
	return amount, err
}

func number(text string) *big.Rat {
	n, ok := new(big.Rat).SetString(text)
	if !ok {
		panic(fmt.Errorf("%q is not a number", text))
	}
	return n
}
