package kind

import (
	"strings"

	"github.com/creto-systems/creto/nhi"
)

// CustomerTerms is the kind of events that set a customer's discounts, tax rates and days to pay.
const CustomerTerms = "customer.terms"

// Limits of a customer's terms.
const (
	MaxDiscounts = 64
	MaxTaxRates  = 16
	MaxDaysToPay = 365
	maxTermName  = 128
)

// TermsBody is the body of `customer.terms`. It replaces the customer's previous terms. The tenant's
// authority signs it, or a human with the billing or tenant-admin role. It cannot be delegated.
type TermsBody struct {
	Customer nhi.ID `cbor:"1,keyasint"`
	// Version starts at 1 and has no gaps, so that a concurrent change is refused and not overwritten.
	Version   uint32     `cbor:"2,keyasint"`
	Discounts []Discount `cbor:"3,keyasint,omitempty"` // in the order in which they apply
	Taxes     []TaxRate  `cbor:"4,keyasint,omitempty"`
	NoTax     bool       `cbor:"5,keyasint,omitempty"` // without this or Taxes, the terms say nothing about tax
	DaysToPay *uint16    `cbor:"6,keyasint,omitempty"` // from the date of issue
}

// Discount is a percentage of fees and usage, or an amount per month. Both are decimal numbers, and
// exactly one is set.
type Discount struct {
	Name    string `cbor:"1,keyasint"`
	Percent string `cbor:"2,keyasint,omitempty"`
	Amount  string `cbor:"3,keyasint,omitempty"` // in the customer's currency
	From    int64  `cbor:"4,keyasint"`           // ns
	Until   int64  `cbor:"5,keyasint,omitempty"` // ns, exclusive; 0 if it has no end
}

// TaxRate is a percentage of an invoice's net amount.
type TaxRate struct {
	Name    string `cbor:"1,keyasint"`
	Percent string `cbor:"2,keyasint"` // a decimal number
}

// Encode returns the canonical body.
func (b TermsBody) Encode() ([]byte, error) { return encode(b, b.Check) }

// DecodeTermsBody parses and checks the body of `customer.terms`.
func DecodeTermsBody(body []byte) (*TermsBody, error) {
	var b TermsBody
	return &b, decode(body, &b, b.Check, "terms")
}

// isDigits reports whether a text has from least to most digits, and nothing else.
func isDigits(s string, least, most int) bool {
	return least <= len(s) && len(s) <= most && strings.Trim(s, "0123456789") == ""
}

// isDecimal reports whether a text is a number without a sign or leading zeros, with at most some
// digits before the point and 6 after it.
func isDecimal(s string, digits int) bool {
	whole, fraction, hasPoint := strings.Cut(s, ".")
	return isDigits(whole, 1, digits) && (whole == "0" || whole[0] != '0') && (!hasPoint || isDigits(fraction, 1, 6))
}

func isPercentage(s string) bool { return s == "100" || isDecimal(s, 2) }

// isDate reports whether a text has the form 2027-01-31.
func isDate(s string) bool {
	parts := strings.Split(s, "-")
	return len(parts) == 3 && isDigits(parts[0], 4, 4) && isDigits(parts[1], 2, 2) && isDigits(parts[2], 2, 2)
}

// Check refuses what is out of bounds.
func (b *TermsBody) Check() error {
	switch {
	case b.Customer.IsZero():
		return invalid("customer", "is zero")
	case b.Version == 0:
		return invalid("version", "is zero")
	case len(b.Discounts) > MaxDiscounts:
		return invalid("discounts", "are more than 64")
	case len(b.Taxes) > MaxTaxRates:
		return invalid("tax rates", "are more than 16")
	case b.NoTax && len(b.Taxes) > 0:
		return invalid("tax rates", "are set for a customer without tax")
	case b.DaysToPay != nil && *b.DaysToPay > MaxDaysToPay:
		return invalid("days to pay", "are more than 365")
	}
	for _, d := range b.Discounts {
		if err := d.check(); err != nil {
			return err
		}
	}
	for _, t := range b.Taxes {
		if t.Name == "" || !text(t.Name, maxTermName) {
			return invalid("tax name", "is not one line of 1 to 128 bytes")
		}
		if !isPercentage(t.Percent) {
			return invalid("tax rate", "is not a percentage from 0 to 100 with at most 6 decimal places")
		}
	}
	return nil
}

func (d *Discount) check() error {
	isPercent, isAmount := d.Amount == "" && isPercentage(d.Percent), d.Percent == "" && isDecimal(d.Amount, 15)
	switch {
	case d.Name == "" || !text(d.Name, maxTermName):
		return invalid("discount name", "is not one line of 1 to 128 bytes")
	case !isPercent && !isAmount || strings.Trim(d.Percent+d.Amount, "0.") == "":
		return invalid("discount", "is not a positive amount, or a percentage up to 100, with at most 6 decimal places")
	case d.From < 0 || d.Until != 0 && d.Until <= d.From:
		return invalid("discount", "ends before it starts, or starts before 1970")
	}
	return nil
}

// checkDue refuses an invoice's due date and days to pay unless at most one is set, and that is valid.
func (b *InvoiceBody) checkDue() error {
	if b.Due != "" && (b.DaysToPay != nil || !isDate(b.Due)) {
		return invalid("due date", "is not of the form 2027-01-31, or is set together with days to pay")
	}
	if b.DaysToPay != nil && *b.DaysToPay > MaxDaysToPay {
		return invalid("days to pay", "are more than 365")
	}
	return nil
}
