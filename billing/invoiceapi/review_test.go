package invoiceapi

import (
	"bytes"
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/creto-systems/creto/billing/invoice"
	"github.com/creto-systems/creto/billing/invoicing"
	"github.com/creto-systems/creto/ledger/ledgertest"
	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// failingClient answers one kind of request with an error.
type failingClient[Request any] struct {
	invoicing.Client
	code codes.Code
}

func (c failingClient[Request]) Invoke(ctx context.Context, method string, request, reply any, _ ...grpc.CallOption) error {
	if _, ok := request.(*Request); ok {
		return status.Error(c.code, "not found")
	}
	return c.Client.Invoke(ctx, method, request, reply)
}

// withoutEarlier answers that earlier months have no effect on an invoice.
type withoutEarlier struct{ invoicing.Client }

func (c withoutEarlier) Invoke(ctx context.Context, method string, request, reply any, _ ...grpc.CallOption) error {
	if r, ok := reply.(*cretov1.ListCorrectionsResponse); ok {
		r.Terms = "{}"
		return nil
	}
	return c.Client.Invoke(ctx, method, request, reply)
}

// online runs fn with a service whose client wrap returns, and returns its warnings.
func (w *world) online(wrap func(invoicing.Client) invoicing.Client, fn func(*invoicing.Service)) (warnings string) {
	w.T.Helper()
	must(0, w.service.withSession(w.T.Context(), w.Tenant[:], nil, func(s *session) error {
		cfg := invoicing.Config{Warn: func(e *invoicing.Error) { warnings += e.Error() }}
		if wrap != nil {
			cfg.Call = func(ctx context.Context, fn func(context.Context, invoicing.Client) error) error {
				return fn(ctx, wrap(s.client))
			}
		}
		fn(invoicing.New(cfg))
		return nil
	}))(w.T)
	return warnings
}

// issueByCalendar issues a month's invoice as release 0.7 does, which never asks for allowances. The
// edge must refuse it.
func (w *world) issueByCalendar(who nhi.ID, month time.Month) (inv *invoice.Invoice) {
	w.T.Helper()
	log := w.export(day(month, 1), day(month+1, 1))
	w.online(func(cl invoicing.Client) invoicing.Client { return withoutEarlier{cl} }, func(s *invoicing.Service) {
		inv = must(s.Draft(w.T.Context(), invoicing.DraftRequest{Log: log, Book: w.book, Customer: &who}))(w.T)
	})
	body := must(invoicing.IssueRequest{Invoice: inv}.Body())(w.T)
	event := &nhi.Event{Tenant: w.Tenant, Kind: kind.InvoiceIssue, Body: must(body.Encode())(w.T)}
	addenda := []nhi.Addendum{{Data: invoicing.Pack(inv)}}
	if err := w.service.Screen(w.T.Context(), event, addenda); err == nil || !strings.Contains(err.Error(), "upgrade the CLI") {
		w.T.Errorf("got the refusal %v of an earlier release's draft", err)
	}
	r := must(w.issueEvent(w.T.Context(), event.Body, addenda[0].Data))(w.T)
	if err := w.service.Screen(w.T.Context(), event, addenda); err != nil {
		w.T.Errorf("the repetition of a committed event is refused: %v", err)
	}
	w.setIssued(inv, r.Detail)
	return inv
}

const wrongMark = "WRONG: "

// verifyWith returns the warnings of a successful check against evidence, and what it left unchecked.
// The warnings of a wrong invoice begin with wrongMark.
func (w *world) verifyWith(inv *invoice.Invoice, wrap func(invoicing.Client) invoicing.Client) (warnings, unchecked string) {
	w.T.Helper()
	e := must(invoicing.OpenEvidence(bytes.NewReader(w.evidence(inv)), inv, w.Trust()))(w.T)
	var r *invoicing.CheckResult
	warnings = w.online(wrap, func(s *invoicing.Service) {
		r = must(s.Check(w.T.Context(), invoicing.Source{Invoice: inv, Log: e, Book: e.Book}, nil))(w.T)
	})
	if r.Wrong {
		warnings = wrongMark + warnings
	}
	return warnings, strings.Join(r.Unverified, "; ")
}

func TestInvoiceByCalendarMonth(t *testing.T) {
	const (
		tooLittle = "it has a total of 31.00 EUR (100 tokens included), but the subscription's periods give a total of 36.00 EUR (0 tokens included)"
		between   = "between a total of 31.00 EUR (100 tokens included) and a total of 36.00 EUR (0 tokens included)"
		tooMuch   = "it has a total of 5.00 EUR (0 tokens included), but the subscription's periods give a total of 0.00 EUR (100 tokens included)"
	)
	for name, c := range map[string]struct {
		start, used     int    // days of January and February
		january         uint64 // usage
		cancel          bool
		online, offline string // parts of warnings; none if empty
	}{
		"units were used":         {start: 20, january: 100, used: 2, online: tooLittle, offline: between},
		"units were left":         {start: 20, used: 2, offline: between},
		"usage in the new period": {start: 20, january: 100, used: 25},
		"calendar months":         {start: 1, january: 100, used: 2},
		"last period":             {start: 20, used: 2, cancel: true, online: tooMuch, offline: "may be wrong: it has a total of 5.00 EUR"},
	} {
		t.Run(name, func(t *testing.T) {
			want := func(what, got, part string) {
				t.Helper()
				if !strings.Contains(got, part) || part == "" && got != "" {
					t.Errorf("%s: got %q, want %q", what, got, part)
				}
			}
			text := func(r *cretov1.InvoiceResult, err error) (all string) {
				for _, warning := range must(r, err)(t).GetWarnings() {
					all += fmt.Sprint(warning.GetCode(), ": ", warning.GetMessage())
				}
				return all
			}
			w, ctx := newWorld(t), t.Context()
			who := w.addCustomer("acme")
			w.goToDay(time.January, c.start)
			w.subscribeTo(who, "first", "pro")
			if c.january > 0 {
				w.use(who, "tokens", c.january)
			}
			if c.cancel {
				w.do(kind.SubscriptionCancel, kind.StandingBody{Subscription: ledgertest.ID("first"), Change: kind.ChangeNext})
			}
			w.goToDay(time.February, c.used)
			w.use(who, "tokens", 100)
			w.goToDay(time.April, 2)
			inv := w.issueByCalendar(who, time.February)

			for mode, wrap := range map[string]func(invoicing.Client) invoicing.Client{"offline": nil, "online": func(cl invoicing.Client) invoicing.Client { return cl }} {
				part := map[string]string{"offline": c.offline, "online": c.online}[mode]
				warnings, unchecked := w.verifyWith(inv, wrap)
				// Offline, each of these amounts is within the possible range.
				if isWrong := mode == "online" && part != ""; strings.HasPrefix(warnings, wrongMark) != isWrong {
					t.Errorf("%s: got %q, want a wrong invoice: %t", mode, warnings, isWrong)
				}
				if want(mode, warnings, part); strings.Contains(unchecked, "included units") != (part != "") {
					t.Errorf("%s: got the unchecked inputs %q with the warnings %q", mode, unchecked, warnings)
				}
			}
			document := &cretov1.GetInvoiceDocumentRequest{Tenant: w.Tenant[:], Number: inv.Details.Number}
			want("document", text(w.service.GetInvoiceDocument(ctx, document)), c.online)
			want("repeated run", text(w.service.IssueInvoice(ctx, w.request(who, "2026-02"))), c.online)
			want("next month", text(w.service.PreviewInvoice(ctx, w.request(who, "2026-03"))), c.online)

			w.do(kind.InvoiceVoid, kind.MoveBody{Number: inv.Details.Number, Reason: "included units"})
			want("void", text(w.service.GetInvoiceDocument(ctx, document)), "")
			w.issue(who, "2026-02")
			want("after the correction", text(w.service.PreviewInvoice(ctx, w.request(who, "2026-03"))), "")
		})
	}
}

func TestOfflineVerifierDerivesAFirstPeriod(t *testing.T) {
	w := newWorld(t)
	who := w.addCustomer("acme")
	w.goToDay(time.January, 10)
	w.use(who, "tokens", 100) // before the subscription
	w.goToDay(time.January, 20)
	w.subscribeTo(who, "first", "pro")
	w.goToDay(time.February, 2)
	inv := w.issueByCalendar(who, time.January)
	warnings, _ := w.verifyWith(inv, nil)
	if want := "(100 tokens included), but the subscription's periods give a total of 36.00 EUR (0 tokens included)"; !strings.Contains(warnings, want) {
		t.Errorf("got %q, want %q", warnings, want)
	}

	warnings, _ = w.verifyWith(inv, func(cl invoicing.Client) invoicing.Client {
		return failingClient[cretov1.ListDefinitionsRequest]{cl, codes.NotFound}
	})
	if want := "catalog: the cluster does not show the invoice's tenant; sign in"; !strings.Contains(warnings, want) {
		t.Errorf("got %q, want %q", warnings, want)
	}
}

// The period from 20 February has 100 units. February's invoice is by calendar month.
func TestInvoiceAfterOneByCalendarMonth(t *testing.T) {
	for name, c := range map[string]struct {
		january, early, late uint64 // usage on 21 January, 10 February and 25 February
		want                 string // of 100 units on 10 March, those that are included
	}{
		"the earlier period covers it":      {early: 90, want: "100"},
		"both periods cover a part":         {early: 60, late: 30, want: "70"},
		"the earlier period was used up":    {january: 100, early: 90, want: "10"},
		"the earlier period covers a part":  {january: 50, early: 90, want: "60"},
		"the invoice billed included units": {early: 90, late: 90, want: "90"},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorldAt(t, level.V7)
			who := w.addCustomer("acme")
			use := func(month time.Month, day int, units uint64) {
				if w.goToDay(month, day); units > 0 {
					w.use(who, "tokens", units)
				}
			}
			w.goToDay(time.January, 20)
			w.subscribeTo(who, "first", "pro")
			use(time.January, 21, c.january)
			use(time.February, 10, c.early)
			use(time.February, 25, c.late)
			use(time.March, 10, 100)
			w.goToDay(time.April, 2)
			w.issueByCalendar(who, time.January)
			w.issueByCalendar(who, time.February)
			w.finalize()
			march := must(invoicing.Parse([]byte(must(w.service.PreviewInvoice(t.Context(), w.request(who, "2026-03")))(t).GetDocument())))(t)
			if got := march.Items[0].Included; got != c.want {
				t.Errorf("got %s included units, want %s", got, c.want)
			}
		})
	}
}
