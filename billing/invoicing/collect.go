package invoicing

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"google.golang.org/grpc"

	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/ops/backupwait"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	creto "github.com/creto-systems/creto/sdk/go"
)

// CollectRequest asks the cluster to charge invoices through Stripe.
type CollectRequest struct {
	Numbers      []string
	Method       string // Stripe payment method; empty means each customer's default
	IgnoreMeters bool
	// Retry allows another attempt after a decline, a request for authentication or a cancellation.
	Retry bool
	// Wait is how long to wait for the next result. With zero, payments are only queued.
	Wait time.Duration
	// AtOnce calls submit. With a login, it then has one passkey confirm all submitted events, whose
	// results are valid only afterward. It can be nil for a signer with a key.
	AtOnce func(submit func() error) error
}

func (r CollectRequest) body(number string) ([]byte, error) {
	return kind.CollectBody{Number: number, Method: r.Method, IgnoreMeters: r.IgnoreMeters}.Encode()
}

// Validate checks a request without contacting the cluster.
func (r CollectRequest) Validate() error {
	if r.Wait < 0 {
		return newError(Invalid, "the time to wait cannot be negative")
	}
	for _, number := range r.Numbers {
		if _, err := r.body(number); err != nil {
			return newError(Invalid, "cannot collect %q: %w", number, err)
		}
	}
	return nil
}

// Collection is the result for one invoice.
type Collection struct {
	Number string
	Record *cretov1.Invoice // nil if there is no such invoice
	Err    error            // a refusal, or an *UnpaidError

	result *creto.Result // of invoice.collect, if it was submitted
}

// UnpaidError reports a payment that did not pay its invoice, or had no result in time.
type UnpaidError struct {
	Status kind.PaymentStatus
	Reason string
}

func (e *UnpaidError) Error() string {
	text := "the invoice is unpaid: payment " + string(e.Status)
	if e.Reason != "" {
		text += ": " + e.Reason
	}
	return text
}

func paymentStatus(i *cretov1.Invoice) kind.PaymentStatus {
	return kind.PaymentStatus(i.GetPayment().GetStatus())
}

// Settled reports whether an invoice is paid or needs no payment.
func Settled(i *cretov1.Invoice) bool {
	return i.GetState() == "paid" || i.GetState() == Issued && (i.GetRefund() || i.GetCredited()+i.GetCreditApplied() >= i.GetTotal())
}

// Collect requests a payment for each invoice that needs one, and waits for the results. A problem
// with one invoice does not stop the others. It is safe to call again after an error.
func Collect(ctx context.Context, conn grpc.ClientConnInterface, signer Submitter, req CollectRequest) ([]*Collection, error) {
	if err := req.Validate(); err != nil {
		return nil, err
	}
	var results []*Collection
	seen := make(map[string]bool)
	for _, number := range req.Numbers {
		if !seen[number] {
			results, seen[number] = append(results, &Collection{Number: number}), true
		}
	}
	if req.AtOnce == nil {
		req.AtOnce = func(submit func() error) error { return submit() }
	}
	err := req.AtOnce(func() error {
		for i, c := range results {
			if err := c.request(backupwait.Step(ctx, i == len(results)-1), conn, signer, req); err != nil {
				return fmt.Errorf("collect %s: %w", c.Number, err)
			}
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	for _, c := range results {
		if err := c.readResult(ctx, conn, signer.Tenant(), req); err != nil {
			return nil, fmt.Errorf("collect %s: %w", c.Number, err)
		}
	}
	if err := awaitPayments(ctx, conn, signer.Tenant(), results, req.Wait); err != nil {
		return nil, err
	}
	for _, c := range results {
		status := paymentStatus(c.Record)
		underWay := status == kind.PaymentProcessing || status == kind.PaymentPending && req.Wait == 0
		if c.Err == nil && !Settled(c.Record) && !underWay {
			c.Err = &UnpaidError{status, c.Record.GetPayment().GetReason()}
		}
	}
	return results, nil
}

// request submits invoice.collect if necessary. It returns only errors that concern all invoices.
func (c *Collection) request(ctx context.Context, conn grpc.ClientConnInterface, signer Submitter, req CollectRequest) (err error) {
	if c.Record, err = getInvoice(ctx, conn, signer.Tenant(), c.Number); creto.NotFound(err) {
		c.Err = err
		return nil
	}
	status := paymentStatus(c.Record)
	running := status.InFlight() && c.Record.GetState() == Issued && req.Method == ""
	if err != nil || Settled(c.Record) || running || !req.Retry && status != "" && status != kind.PaymentFailed {
		return err
	}
	body, err := req.body(c.Number)
	if err != nil {
		return err
	}
	c.result, err = signer.Do(ctx, kind.InvoiceCollect, body, creto.WithAccount(signer.Tenant()))
	if refused, ok := errors.AsType[*creto.RefusedError](err); ok && refused.Result.Outcome != verify.OutcomeUnauthorized {
		c.result, err = refused.Result, nil
	}
	return err
}

// readResult notes a refusal of invoice.collect, and reads the invoice again.
func (c *Collection) readResult(ctx context.Context, conn grpc.ClientConnInterface, tenant nhi.ID, req CollectRequest) (err error) {
	if c.result == nil {
		return nil
	}
	if c.result.Err() != nil && (c.result.Outcome != verify.OutcomeExists || req.Method != "") { // otherwise another caller was first
		c.Err = &creto.RefusedError{Kind: kind.InvoiceCollect, Result: c.result}
	}
	if c.Record, err = getInvoice(ctx, conn, tenant, c.Number); Settled(c.Record) {
		c.Err = nil // another caller's payment finished between the lookup and the request
	}
	return err
}

// awaitPayments updates the records until none is pending, or none has finished for a whole wait.
func awaitPayments(ctx context.Context, conn grpc.ClientConnInterface, tenant nhi.ID, all []*Collection, wait time.Duration) (err error) {
	finished := func(c *Collection) bool { return c.Err != nil || paymentStatus(c.Record) != kind.PaymentPending }
	pending := slices.DeleteFunc(slices.Clone(all), finished)
	for deadline := time.Now().Add(wait); len(pending) > 0 && time.Now().Before(deadline); {
		// Each round reads every pending invoice, so large runs poll less often.
		pause := 100*time.Millisecond + time.Duration(len(pending))*10*time.Millisecond
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-time.After(min(pause, time.Until(deadline))):
		}
		for _, c := range pending {
			if c.Record, err = getInvoice(ctx, conn, tenant, c.Number); err != nil {
				return err
			}
			if finished(c) {
				deadline = time.Now().Add(wait)
			}
		}
		pending = slices.DeleteFunc(pending, finished)
	}
	return nil
}
