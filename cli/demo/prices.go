package demo

import (
	"context"
	"fmt"

	"github.com/creto-systems/creto/billing/invoicing"
	"github.com/creto-systems/creto/ledger"
	meter "github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/meter/price"
	"github.com/creto-systems/creto/nhi/authz/roles"
)

// demoBook has an example price for every meter that the demo uses.
const demoBook = `{"id": "demo", "currency": "EUR", "effective": "2020-01-01T00:00:00Z", "charges": [
  {"id": "model-input", "meter": "llm_tokens_input", "tiers": [{"price": "3", "per": "1000000"}]},
  {"id": "model-output", "meter": "llm_tokens_output", "tiers": [{"price": "15", "per": "1000000"}]},
  {"id": "sandbox-cpu", "meter": "sandbox_cpu_ns", "tiers": [{"price": "0.01", "per": "1000000000"}]},
  {"id": "sandbox-time", "meter": "sandbox_wall_ns", "tiers": [{"price": "0.002", "per": "1000000000"}]},
  {"id": "sandbox-memory", "meter": "sandbox_memory_peak_bytes", "tiers": [{"price": "0"}]},
  {"id": "messages", "meter": "messages", "tiers": [{"price": "0.001"}]},
  {"id": "message-bytes", "meter": "message_bytes", "tiers": [{"price": "0.1", "per": "1000000"}]},
  {"id": "reported-input", "meter": "llm.input_tokens", "tiers": [{"price": "0.05", "per": "1000000"}]},
  {"id": "reported-output", "meter": "llm.output_tokens", "tiers": [{"price": "0.2", "per": "1000000"}]},
  {"id": "reported-requests", "meter": "requests", "tiers": [{"price": "0.01", "per": "1000"}]},
  {"id": "payment-fee", "meter": "payments.eur_cents", "tiers": [{"price": "0.01", "per": "10000"}]}
]}`

// publishPrices has the authority propose the price book and the financial controller approve it.
func (d *demo) publishPrices(ctx context.Context) (string, error) {
	p := &d.people
	var err error
	if d.cost.book, err = price.ParseBook([]byte(demoBook)); err != nil {
		return "", err
	}
	body, err := invoicing.BookBody(d.cost.book)
	if err != nil {
		return "", err
	}
	if _, err := invoicing.SignBook(ctx, p.authority, meter.BookPropose, body); err != nil {
		return "", err
	}
	if err := invoicing.StoreBook(ctx, p.authority, d.cost.book); err != nil {
		return "", err
	}
	grant := &ledger.RoleSetBody{ID: p.controller.ID(), Roles: roles.SetOf(roles.Approver, roles.Billing).Roles()}
	if _, err := demoDo(ctx, p.authority, ledger.KindRoleSet, grant); err != nil {
		return "", err
	}
	if _, err := invoicing.SignBook(ctx, p.controller.Agent, meter.BookActivate, body); err != nil {
		return "", err
	}
	return fmt.Sprintf("published a price book with %d example prices in %s; the financial controller approved it",
		len(d.cost.book.Charges), d.cost.book.Currency), nil
}
