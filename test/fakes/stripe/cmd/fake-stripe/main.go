// Command fake-stripe runs the fake Stripe API on loopback until it is interrupted.
package main

import (
	"context"
	"flag"
	"fmt"
	"net/http/httptest"
	"os"
	"os/signal"
	"syscall"
	"time"

	"github.com/creto-systems/creto/test/fakes/stripe"
)

const usage = `fake-stripe serves a fake Stripe API on a free loopback port. While it runs, the current directory
has the files fake-stripe.key, fake-stripe.secret (for webhooks) and fake-stripe.url.

Send the key as a bearer token, and parameters as a form:

  POST /v1/customers          payment_method=METHOD
  POST /v1/customers/ID       invoice_settings[default_payment_method]=METHOD
  POST /v1/webhook_endpoints  url=URL
  GET  /v1/payment_intents    [customer=ID] [starting_after=ID]  two per page, newest first
  POST /v1/refunds            payment_intent=ID [amount=N]
  POST /fake/ID/complete      [decline=CODE]  authenticate or settle a PaymentIntent
  POST /fake/ID/dispute       [status=needs_response|won|lost]

Payment methods:

  ` + stripe.CardVisa + `
  ` + stripe.CardDeclined + `
  ` + stripe.CardAuthentication + `
  ` + stripe.BankDebit + "\n"

func main() {
	flag.Usage = func() { fmt.Fprint(os.Stderr, usage) }
	flag.Parse()
	if err := run(); err != nil {
		fmt.Fprintln(os.Stderr, "fake-stripe:", err)
		os.Exit(1)
	}
}

func run() error {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	fake, handler := stripe.Handler(time.Now)
	server := httptest.NewServer(handler)
	defer server.Close()
	// Scripts wait for the URL, so it is written last.
	for _, f := range [][2]string{{"fake-stripe.key", stripe.Key}, {"fake-stripe.secret", stripe.Secret}, {"fake-stripe.url", server.URL}} {
		if err := os.WriteFile(f[0], []byte(f[1]+"\n"), 0o600); err != nil {
			return err
		}
		defer os.Remove(f[0])
	}
	for {
		wait := 100 * time.Millisecond
		if err := fake.Deliver(ctx); err != nil && ctx.Err() == nil {
			fmt.Fprintln(os.Stderr, "fake-stripe:", err)
			wait = 5 * time.Second
		}
		select {
		case <-ctx.Done():
			return nil
		case <-time.After(wait):
		}
	}
}
