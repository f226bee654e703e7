package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math/big"
	"math/rand/v2"
	"os"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/creto-systems/creto/access/names"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi"
	creto "github.com/creto-systems/creto/sdk/go"
	"github.com/creto-systems/creto/test/cluster"
)

// billedModels are the models that the customers call. A price list must have all of them.
var billedModels = [...]string{"gpt-4o", "gpt-4o-mini", "gpt-4.1", "gpt-4.1-mini"}

// smallPriceList is the default price list, in LiteLLM's format.
const smallPriceList = `{
  "gpt-4o":       {"litellm_provider": "openai", "mode": "chat", "input_cost_per_token": 3e-6, "output_cost_per_token": 11e-6},
  "gpt-4o-mini":  {"litellm_provider": "openai", "mode": "chat", "input_cost_per_token": 2e-7, "output_cost_per_token": 7e-7},
  "gpt-4.1":      {"litellm_provider": "openai", "mode": "chat", "input_cost_per_token": 2e-6, "output_cost_per_token": 9e-6},
  "gpt-4.1-mini": {"litellm_provider": "openai", "mode": "chat", "input_cost_per_token": 5e-7, "output_cost_per_token": 17e-7}
}`

// invoiceLoad is a month of LLM calls, spread randomly over customers. Equal sizes give equal calls.
type invoiceLoad struct {
	customers, events int
	prices            string // file with a LiteLLM price list; empty for smallPriceList
}

type llmCall struct {
	customer, model int
	input, output   uint64 // tokens
}

func (l invoiceLoad) calls(yield func(llmCall) bool) {
	r := rand.New(rand.NewPCG(1, 2))
	for range l.events {
		if !yield(llmCall{r.IntN(l.customers), r.IntN(len(billedModels)), 1 + r.Uint64N(8000), 1 + r.Uint64N(2000)}) {
			return
		}
	}
}

func customerName(i int) string { return fmt.Sprintf("Customer %d", i+1) }

// amounts returns what each customer owes, without rounding. It uses none of Creto's pricing code.
func (l invoiceLoad) amounts() (map[string]*big.Rat, error) {
	text, err := os.ReadFile(l.prices)
	if err != nil {
		return nil, err
	}
	var list map[string]map[string]json.RawMessage
	if err := json.Unmarshal(text, &list); err != nil {
		return nil, fmt.Errorf("%s: %w", l.prices, err)
	}
	tokens := make([][len(billedModels)][2]uint64, l.customers)
	for c := range l.calls {
		tokens[c.customer][c.model][0] += c.input
		tokens[c.customer][c.model][1] += c.output
	}
	amounts := make(map[string]*big.Rat)
	for i := range tokens {
		sum := new(big.Rat)
		for m, model := range billedModels {
			for k, field := range [...]string{"input_cost_per_token", "output_cost_per_token"} {
				price, ok := new(big.Rat).SetString(string(list[model][field]))
				if !ok {
					return nil, fmt.Errorf("%s has no %s for %s", l.prices, field, model)
				}
				sum.Add(sum, price.Mul(price, new(big.Rat).SetUint64(tokens[i][m][k])))
			}
		}
		amounts[customerName(i)] = sum
	}
	return amounts, nil
}

// record creates the customers and records their calls in the billed month.
func (l invoiceLoad) record(ctx context.Context, d *devCluster) (err error) {
	if _, _, err := d.run(ctx, "dev", "clock", "advance", billedFrom); err != nil {
		return err
	}
	agent, client, err := d.authority(ctx)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, client.Close()) }()
	accounts := make([]nhi.ID, l.customers)
	for i := range accounts {
		if accounts[i], err = createCustomer(ctx, agent, i); err != nil {
			return err
		}
	}
	g, sending := errgroup.WithContext(ctx)
	g.SetLimit(4)
	const batchSize = 200 // more calls would exceed nhi.MaxBatchBytes
	var calls []llmCall
	sent := 0
	for c := range l.calls {
		if calls = append(calls, c); len(calls) == batchSize || sent+len(calls) == l.events {
			batch := calls
			g.Go(func() error { return sendCalls(sending, agent, accounts, batch) })
			sent, calls = sent+len(calls), nil
		}
	}
	if err := g.Wait(); err != nil {
		return err
	}
	_, _, err = d.run(ctx, "dev", "clock", "advance", "next-month")
	return err
}

func createCustomer(ctx context.Context, agent *creto.Agent, i int) (account nhi.ID, err error) {
	account, id := nhi.ID{'a', byte(i >> 16), byte(i >> 8), byte(i)}, nhi.ID{'c', byte(i >> 16), byte(i >> 8), byte(i)}
	body, err := kind.AccountBody{ID: account, Type: "org"}.Encode()
	if err != nil {
		return account, err
	}
	if _, err := agent.Do(ctx, kind.Account, body); err != nil {
		return account, err
	}
	if body, err = (kind.CustomerBody{ID: id, Account: account, Currency: "USD"}).Encode(); err != nil {
		return account, err
	}
	personal := names.Personal{Name: customerName(i), Address: "1 Main Street"}
	_, err = agent.Do(ctx, kind.CustomerSet, body, personal.Addendum()...)
	return account, err
}

func sendCalls(ctx context.Context, agent *creto.Agent, accounts []nhi.ID, calls []llmCall) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	batch := agent.NewBatch()
	for _, c := range calls {
		err := batch.AddUsage(kind.UsageBody{
			Quantities: []verify.Quantity{{Meter: kind.TokensInput, N: c.input}, {Meter: kind.TokensOutput, N: c.output}},
			Dims:       []kind.Dim{{Name: "model", Value: billedModels[c.model]}, {Name: "provider", Value: "openai"}},
		}, creto.WithAccount(accounts[c.customer]))
		if err != nil {
			return err
		}
	}
	signed, err := batch.Sign()
	if err != nil {
		return err
	}
	// A busy cluster sheds load. Sending the same signed events again cannot record them twice.
	var results []*creto.Result
	err = cluster.Eventually(ctx, 2*time.Minute, "a batch to be accepted", func(ctx context.Context) (err error) {
		results, err = agent.Send(ctx, signed)
		return err
	})
	for _, r := range results {
		if err == nil {
			err = r.Err()
		}
	}
	return err
}
