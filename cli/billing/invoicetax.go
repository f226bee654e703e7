package billing

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os/exec"
	"slices"
	"strings"
	"time"

	"github.com/creto-systems/creto/billing/invoice"
	"github.com/creto-systems/creto/cli/cmdenv"
	"github.com/creto-systems/creto/cli/exit"
	"github.com/creto-systems/creto/meter/price"
)

const taxExample = `[{"name": "VAT", "percent": "19"}]`

// Bounds of the program that says which taxes apply.
const (
	taxHookTimeout = time.Minute
	maxTaxAnswer   = 64 << 10
)

func parseTaxes(list []string) ([]price.Tax, error) {
	if slices.Equal(list, []string{"none"}) {
		return nil, nil
	}
	var out []price.Tax
	for _, t := range list {
		name, percent, ok := strings.Cut(t, "=")
		d, err := price.Parse(percent)
		if !ok || name == "" || err != nil || d.Sign() < 0 {
			return nil, exit.UsageError(fmt.Errorf("--tax %q is not NAME=PERCENT, or a single none", t))
		}
		out = append(out, price.Tax{Name: name, Percent: d})
	}
	return out, nil
}

// askTaxes gives an invoice to a program of the seller's, and reads which taxes apply. They stand in the invoice, so whoever verifies it needs no
// such program. Without an answer there is no invoice: none without taxes is made by accident.
func askTaxes(ctx context.Context, program string, inv *invoice.Invoice, stderr io.Writer) ([]price.Tax, error) {
	text, err := json.Marshal(inv)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, taxHookTimeout)
	defer cancel()
	var answer taxAnswer
	c := exec.CommandContext(ctx, program)
	c.Env = cmdenv.WithoutDiscovery(c.Environ())
	c.Stdin, c.Stdout, c.Stderr, c.WaitDelay = bytes.NewReader(text), &answer, stderr, 10*time.Second
	if err := c.Run(); err != nil {
		return nil, err
	}
	return answer.taxes()
}

// taxAnswer is what the program has printed.
type taxAnswer []byte

// Write refuses more than a list of taxes needs.
func (t *taxAnswer) Write(b []byte) (int, error) {
	if len(*t)+len(b) > maxTaxAnswer {
		return 0, errors.New("output exceeds 64 KiB")
	}
	*t = append(*t, b...)
	return len(b), nil
}

func (t taxAnswer) taxes() (taxes []price.Tax, err error) {
	var list []struct {
		Name    string         `json:"name"`
		Percent *price.Decimal `json:"percent"`
	}
	d := json.NewDecoder(bytes.NewReader(t))
	d.DisallowUnknownFields()
	if d.Decode(&list) != nil || list == nil || !json.Valid(t) {
		return nil, errors.New("output is not a JSON list of taxes")
	}
	for _, x := range list {
		if x.Name == "" || x.Percent == nil || x.Percent.Sign() < 0 {
			return nil, errors.New("each tax needs a name and a non-negative percent")
		}
		taxes = append(taxes, price.Tax{Name: x.Name, Percent: *x.Percent})
	}
	return taxes, nil
}
