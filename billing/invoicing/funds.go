package invoicing

import (
	"context"
	"fmt"
	"time"

	"google.golang.org/grpc"

	"github.com/creto-systems/creto/billing/invoice"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/meter/price"
	"github.com/creto-systems/creto/nhi"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// fetchFunds asks the ledger for the wallets and contracts that a customer's invoice settles.
func fetchFunds(ctx context.Context, cl grpc.ClientConnInterface, tenant, customer []byte, open *cretov1.OpenFunds) ([]invoice.Fund, error) {
	r, err := cretov1.NewBillingServiceClient(cl).ListFunds(ctx, &cretov1.ListFundsRequest{Tenant: tenant, Customer: customer, Open: open})
	return mapSlice(r.GetFunds(), FundTerms), err
}

// OpenFunds returns the wallets and contracts of an invoice that ends at a time.
func OpenFunds(ctx context.Context, cl grpc.ClientConnInterface, tenant, customer nhi.ID, to int64) ([]invoice.Fund, error) {
	return fetchFunds(ctx, cl, tenant[:], customer[:], &cretov1.OpenFunds{ToNs: to})
}

// FundTerms converts a wallet or contract from the API to the form that invoices record.
func FundTerms(p *cretov1.Fund) invoice.Fund {
	major := func(n uint64) price.Decimal { return price.Major(n, p.GetCurrency()) }
	at := func(ns int64) time.Time {
		if ns == 0 {
			return time.Time{}
		}
		return time.Unix(0, ns).UTC()
	}
	return invoice.Fund{
		ID: idString(p.GetId()), Since: p.GetSinceIndex(), Name: p.GetName(), Type: p.GetType(), Amount: major(p.GetAmount()), Price: major(p.GetPrice()),
		Priority: uint8(p.GetPriority()), Meters: p.GetMeters(), Fees: p.GetFees(), Start: at(p.GetStartNs()), End: at(p.GetEndNs()), Renewals: mapSlice(p.GetRenewalsNs(), at),
		Rollover: uint8(p.GetRolloverPercent()), RolloverMax: major(p.GetRolloverMax()), TopUpBelow: major(p.GetTopUpBelow()), TopUpTo: major(p.GetTopUpTo()),
		Balance: major(p.GetBalance()), Unbilled: major(p.GetUnbilled()), Spent: major(p.GetSpent()), Over: major(p.GetOver()), Drawn: major(p.GetDrawn()), Renewed: at(p.GetRenewedNs()),
		Overage: mapSlice(p.GetOverage(), func(t *cretov1.OverageTier) price.Tier {
			factor, upTo := price.Int(int64(t.GetRate())).Quo(price.Int(kind.ListRate)), major(t.GetUpTo())
			if upTo.IsZero() {
				return price.Tier{Price: &factor}
			}
			return price.Tier{UpTo: &upTo, Price: &factor}
		}),
	}
}

// checkFunds holds the wallets and contracts that an issued invoice states against those that the ledger had before it, and the balances that it
// computes against those that the ledger had after it.
func checkFunds(ctx context.Context, cl Client, tenant []byte, inv *invoice.Invoice, known *cretov1.Invoice) (problem string, err error) {
	issued, before := known.GetIssuedIndex(), known.GetIssuedIndex()-1
	funds, err := fetchFunds(ctx, cl, tenant, known.GetCustomer(), &cretov1.OpenFunds{ToNs: known.GetToNs(), Index: &before})
	if err != nil {
		return "", err
	}
	for i := range min(len(funds), len(inv.Terms.Funds)) {
		funds[i].Since = inv.Terms.Funds[i].Since // a restore can record a fund again at another index
	}
	if d := invoice.Diff(&invoice.Invoice{Terms: &invoice.Terms{Funds: inv.Terms.Funds}}, &invoice.Invoice{Terms: &invoice.Terms{Funds: funds}}); d != "" {
		return d, nil
	}
	for _, b := range inv.Balances {
		id, err := nhi.ParseID(b.Fund)
		if err != nil {
			return "", err
		}
		r, err := cretov1.NewBillingServiceClient(cl).GetFund(ctx, &cretov1.GetFundRequest{Tenant: tenant, Id: id[:], Index: &issued})
		if err != nil {
			return "", err
		}
		if f := FundTerms(r.GetFund()); !f.Balance.Equal(b.Closing) || !f.Spent.Equal(b.Spent) || !f.Over.Equal(b.Over) {
			return fmt.Sprintf("%q closed at %s, with %s spent and %s over", b.Name, f.Balance, f.Spent, f.Over), nil
		}
	}
	return "", nil
}
