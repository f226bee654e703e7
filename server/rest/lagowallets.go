package rest

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"unicode"

	"github.com/creto-systems/creto/billing/signup"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/meter/price"
)

const (
	lowestPriority = 50 // of a wallet in Lago, and the default
	creditPlaces   = 5  // decimal places of credits in Lago

	// idempotencyKey is the key of the metadata entry that makes a top-up idempotent. Lago's Python
	// client cannot set the header Idempotency-Key.
	idempotencyKey = "idempotency_key"
)

func creditsOf(f *fields) signup.Credits {
	f.allow(object{"invoice_requires_successful_payment": false})
	return signup.Credits{Paid: f.decimal("paid_credits"), Granted: f.decimal("granted_credits")}
}

func createWallet(c *signUpCall) (object, error) {
	f, err := c.fields("wallet")
	if err != nil {
		return nil, err
	}
	r := signup.WalletRequest{
		ExternalCustomerID: f.required("external_customer_id"), Name: f.text("name"), Currency: strings.ToUpper(f.text("currency")),
		Rate: f.decimal("rate_amount"), Credits: creditsOf(f), Expires: f.time("expiration_at"),
	}
	r.Code = cmp.Or(f.text("code"), walletCode(r.Name), "default")
	priority, err := strconv.Atoi(cmp.Or(f.text("priority"), strconv.Itoa(lowestPriority)))
	if err != nil || priority < 1 || priority > lowestPriority {
		f.refuse("priority", signup.Invalid, fmt.Sprintf("use 1 to %d", lowestPriority))
	}
	r.Priority = uint8(priority)
	r.Meters, r.Fees = walletLimits(f)
	f.ignore("metadata", "transaction_metadata", "transaction_name", "ignore_paid_top_up_limits_on_creation")
	f.allow(object{"invoice_usage_on_expiration": false})
	if err := f.finish(); err != nil {
		return nil, err
	}
	wallet, err := c.api.CreateWallet(c.Context(), c.by, r)
	return wrapped("wallet", lagoWallet, wallet, err)
}

// walletCode returns the default code of a wallet with a name, which is "welcome_credit" for "Welcome credit".
func walletCode(name string) string {
	isSeparator := func(r rune) bool { return !unicode.IsLetter(r) && !unicode.IsDigit(r) && r != '-' }
	return strings.Join(strings.FieldsFunc(strings.ToLower(name), isSeparator), "_")
}

// walletLimits returns what a wallet pays for. In Lago, that is each fee that either list selects.
func walletLimits(f *fields) (meters []string, fees bool) {
	types, meters := f.texts("applies_to.fee_types"), f.texts("applies_to.billable_metric_codes")
	usage, fees := slices.Contains(types, "charge"), slices.Contains(types, "subscription")
	switch {
	case len(types)+len(meters) == 0:
		return nil, true
	case slices.ContainsFunc(types, func(t string) bool { return t != "charge" && t != "subscription" }), !usage && len(meters) == 0:
		f.refuse("applies_to", signup.Unsupported, "a wallet pays for charge or for some metrics, and can also pay for subscription")
	case slices.ContainsFunc(meters, func(m string) bool { return kind.CheckMeter(m) != nil }):
		f.refuse("applies_to", signup.Invalid, "a billable metric's code is not the name of a meter")
	case usage:
		return nil, fees
	}
	return meters, fees
}

func getWallet(c *signUpCall) (object, error) {
	wallet, err := c.api.Wallet(c.Context(), c.by, c.pathID())
	return wrapped("wallet", lagoWallet, wallet, err)
}

func terminateWallet(c *signUpCall) (object, error) {
	wallet, err := c.api.TerminateWallet(c.Context(), c.by, c.pathID())
	return wrapped("wallet", lagoWallet, wallet, err)
}

func listWallets(c *signUpCall) (object, error) {
	customer := c.query.get("external_customer_id")
	if customer == "" {
		return nil, &signup.FieldError{Field: "external_customer_id", Code: signup.Mandatory, Text: "list the wallets of one customer"}
	}
	return paged(c, "wallets", lagoWallet, func(p signup.Page) (signup.List[*signup.Wallet], error) {
		return c.api.Wallets(c.Context(), c.by, customer, p)
	})
}

func topUpWallet(c *signUpCall) (object, error) {
	f, err := c.fields("wallet_transaction")
	if err != nil {
		return nil, err
	}
	t := signup.TopUp{Wallet: idOfUUID(f.required("wallet_id")), Credits: creditsOf(f), Key: c.Header.Get("Idempotency-Key")}
	metadata := f.metadata("metadata")
	if i := slices.IndexFunc(metadata, func(m lagoMetadata) bool { return m.Key == idempotencyKey }); i >= 0 {
		t.Key = cmp.Or(metadata[i].Value, t.Key)
	}
	t.Label = fmt.Sprintf("%q %q", f.text("name"), metadata)
	if !f.decimal("voided_credits").IsZero() {
		f.refuse("voided_credits", signup.Unsupported, "credit cannot be taken back; terminate the wallet, and create one with the rest")
	}
	f.ignore("ignore_paid_top_up_limits")
	if err := f.finish(); err != nil {
		return nil, err
	}
	added, err := c.api.TopUp(c.Context(), c.by, t)
	if err != nil {
		return nil, err
	}
	return object{"wallet_transactions": renderAll(added, lagoTransaction)}, nil
}

func getTransaction(c *signUpCall) (object, error) {
	t, err := c.api.Transaction(c.Context(), c.by, c.pathID())
	return wrapped("wallet_transaction", lagoTransaction, t, err)
}

func listTransactions(c *signUpCall) (object, error) {
	return paged(c, "wallet_transactions", lagoTransaction, func(p signup.Page) (signup.List[signup.Transaction], error) {
		return c.api.Transactions(c.Context(), c.by, c.pathID(), p)
	})
}

// creditText returns an amount in the currency's smallest unit as credits.
func creditText(amount uint64, currency string, rate price.Decimal) string {
	return price.Major(amount, currency).QuoRound(rate, creditPlaces, price.HalfUp).String()
}

func lagoWallet(w *signup.Wallet) object {
	credits := func(amount uint64) string { return creditText(amount, w.Currency, w.Rate) }
	status, feeTypes := signup.Active, []string{}
	if !w.Ended.IsZero() {
		status = signup.Terminated
	}
	switch {
	case len(w.Meters) == 0 && !w.Fees:
		feeTypes = []string{"charge"}
	case len(w.Meters) > 0 && w.Fees:
		feeTypes = []string{"subscription"}
	}
	return object{
		"lago_id": uuidOf(w.ID[:]), "lago_customer_id": uuidOf(w.Customer[:]), "external_customer_id": w.ExternalCustomerID,
		"status": status, "name": textOrNull(w.Name), "code": textOrNull(w.Code), "priority": w.Priority,
		"currency": w.Currency, "rate_amount": w.Rate.String(), "consumed_credits": credits(w.Drawn),
		"balance_cents": w.Balance, "credits_balance": credits(w.Balance),
		"ongoing_balance_cents": w.Balance - w.Unsettled, "credits_ongoing_balance": credits(w.Balance - w.Unsettled),
		"ongoing_usage_balance_cents": w.Unsettled, "credits_ongoing_usage_balance": credits(w.Unsettled),
		"created_at": timeOrNull(w.Created), "expiration_at": timeOrNull(w.Expires), "terminated_at": timeOrNull(w.Ended),
		"applies_to":                          object{"fee_types": feeTypes, "billable_metric_codes": append([]string{}, w.Meters...)},
		"invoice_requires_successful_payment": false,
	}
}

func lagoTransaction(t signup.Transaction) object {
	direction := "outbound"
	if t.Type == signup.Purchased || t.Type == signup.Granted {
		direction = "inbound"
	}
	return object{
		"lago_id": uuidOf(t.ID[:]), "lago_wallet_id": uuidOf(t.Wallet[:]), "status": "settled", "source": "manual",
		"transaction_status": t.Type, "transaction_type": direction,
		"amount": price.Major(t.Amount, t.Currency).String(), "credit_amount": creditText(t.Amount, t.Currency, t.Rate),
		"created_at": timeOrNull(t.Time), "settled_at": timeOrNull(t.Time), "invoice_requires_successful_payment": false,
	}
}
