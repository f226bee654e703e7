package rest

import (
	"encoding/json"
	"strings"

	"github.com/creto-systems/creto/billing/signup"
)

// The fields of a customer that are stored as text, and change no amount.
var (
	addressFields  = []string{"address_line1", "address_line2", "city", "zipcode", "state", "country"}
	customerFields = append([]string{
		"name", "firstname", "lastname", "legal_name", "legal_number", "customer_type", "email", "phone", "url", "logo_url",
		"tax_identification_number", "external_salesforce_id",
	}, addressFields...)
)

const shippingPrefix = "shipping_address."

func setCustomer(c *signUpCall) (object, error) {
	f, err := c.fields("customer")
	if err != nil {
		return nil, err
	}
	change := signup.CustomerChange{
		ExternalID: f.required("external_id"), Currency: strings.ToUpper(f.text("currency")), Zone: f.optionalText("timezone"),
		Details: customerDetails(f),
	}
	readPaymentTerm(f)
	f.ignore("billing_configuration.document_locale", "skip_invoice_custom_sections")
	f.allow(object{
		"account_type": "customer", "finalize_zero_amount_invoice": "inherit",
		"billing_configuration.sync": false, "billing_configuration.sync_with_provider": false,
	})
	if err := f.finish(); err != nil {
		return nil, err
	}
	customer, err := c.api.SetCustomer(c.Context(), c.by, change)
	return wrapped("customer", lagoCustomer, customer, err)
}

// readPaymentTerm refuses net_payment_term, the days that a customer has to pay.
func readPaymentTerm(f *fields) {
	if f.text("net_payment_term") != "" {
		f.refuse("net_payment_term", signup.Unsupported, "a person sets the days to pay, with creto customer update; remove the field")
	}
}

// customerDetails returns the text fields that a request sets.
func customerDetails(f *fields) map[string]string {
	details := make(map[string]string)
	read := func(name string) {
		if text := f.optionalText(name); text != nil {
			details[name] = *text
		}
	}
	for _, name := range customerFields {
		read(name)
	}
	for _, name := range addressFields {
		read(shippingPrefix + name)
	}
	if f.values["metadata"] != nil {
		details["metadata"] = ""
		if entries := f.metadata("metadata"); len(entries) > 0 {
			encoded, _ := json.Marshal(entries) // strings always encode
			details["metadata"] = string(encoded)
		}
	}
	return details
}

func getCustomer(c *signUpCall) (object, error) {
	customer, err := c.api.Customer(c.Context(), c.by, c.PathValue("external_customer_id"))
	return wrapped("customer", lagoCustomer, customer, err)
}

func listCustomers(c *signUpCall) (object, error) {
	return paged(c, "customers", lagoCustomer, func(p signup.Page) (signup.List[*signup.Customer], error) {
		return c.api.Customers(c.Context(), c.by, p)
	})
}

func lagoCustomer(c *signup.Customer) object {
	shipping := object{}
	for _, name := range addressFields {
		shipping[name] = textOrNull(c.Details[shippingPrefix+name])
	}
	var entries []lagoMetadata
	_ = json.Unmarshal([]byte(c.Details["metadata"]), &entries) // it can be missing
	out := object{
		"lago_id": uuidOf(c.ID[:]), "external_id": c.ExternalID, "sequential_id": c.Index, "slug": c.ID.String(), "account_type": "customer",
		"currency": c.Currency, "timezone": textOrNull(c.Zone), "applicable_timezone": c.AppliedZone,
		"created_at": timeOrNull(c.Created), "updated_at": timeOrNull(c.Updated),
		"shipping_address": shipping, "billing_configuration": object{},
		"metadata": renderAll(entries, func(m lagoMetadata) object {
			return object{"lago_id": lagoID(c.ID.String(), m.Key), "key": m.Key, "value": m.Value, "display_in_invoice": false}
		}),
	}
	for _, name := range customerFields {
		out[name] = textOrNull(c.Details[name])
	}
	return out
}
