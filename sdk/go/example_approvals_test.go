package creto_test

import (
	"context"
	"errors"
	"log"
	"os"
	"strings"

	creto "github.com/creto-systems/creto/sdk/go"
)

func ExampleApprovals_Run() {
	ctx := context.Background()
	client, err := creto.Dial(ctx, creto.Options{
		Addrs: strings.Split(os.Getenv("CRETO_ADDR"), ","), CA: os.Getenv("CRETO_CA"), Token: os.Getenv("CRETO_TOKEN"),
	})
	if err != nil {
		log.Print(err)
		return
	}
	defer client.Close()
	approvals, err := client.Approvals()
	if err != nil {
		log.Print(err)
		return
	}

	payment := creto.Request{
		Operation: "pay", Resource: "invoice:7", Parameters: map[string]any{"amount": 60000, "currency": "EUR"},
		Key: "invoice-7", // a restarted agent finds the same request
	}
	err = approvals.Run(ctx, payment, nil, func(_ context.Context, e *creto.Execution) error {
		log.Printf("paying %s", e.Parameters) // an approver may have edited them
		return nil
	})
	if no, ok := errors.AsType[*creto.NotApprovedError](err); ok {
		log.Printf("not paid: %s %s", no.Approval.Outcome, no.Approval.Response)
	} else if err != nil {
		log.Print(err)
	}
}
