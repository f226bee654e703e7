package sandboxspec

import (
	"cmp"
	"context"
	"fmt"

	"google.golang.org/grpc"

	"github.com/creto-systems/creto/internal/lib/yamlfile"
	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/meter/money"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	"github.com/creto-systems/creto/sandbox/kind"
)

// ErrBudgetLevel means that the cluster would not enforce a budget.
var ErrBudgetLevel = fmt.Errorf("budgets of runs require feature level %d; upgrade all nodes, then run creto cluster finalize", level.RunBudgets)

// ParseBudget reads the amount in a field, such as 5USD. An empty text is no budget.
func ParseBudget(field, text string) (kind.Amount, error) {
	if text == "" {
		return "", nil
	}
	units, currency, err := money.Parse(text)
	if err != nil {
		return "", fmt.Errorf("%s: %w", field, err)
	}
	if units == 0 {
		return "", fmt.Errorf("%s must be above zero, such as 5USD", field)
	}
	return kind.NewAmount(units, currency), nil
}

// BudgetBody returns the validated body of the event that sets the template's budget.
func (t *Template) BudgetBody(name string) (*kind.TemplateBudgetBody, error) {
	initial, initialErr := ParseBudget("budget", t.Budget)
	most, mostErr := ParseBudget("max_budget", t.MaxBudget)
	b := &kind.TemplateBudgetBody{Name: name, Default: initial, Max: most}
	return b, cmp.Or(initialErr, mostErr, b.Check())
}

// BudgetWarnings says how a template's budget or max_budget is read if it has no value or an ambiguous
// number. Release 0.7 accepted both, so neither is refused. path is the template's place in doc.
func BudgetWarnings(doc *yamlfile.Document, path string, read *kind.TemplateBudgetBody) (warnings []string) {
	check := func(key, meaning string) {
		warn := func(doubt string) { warnings = append(warnings, doubt+"; it is read as "+meaning) }
		if err := doc.CheckLimit(path+"."+key, warn); err != nil {
			warn(err.Error())
		}
	}
	// Decoding has checked the number in budget.
	if doc.IsEmpty(path + ".budget") {
		check("budget", "no default: a run without --budget gets "+cmp.Or(string(read.Max), "no limit"))
	}
	check("max_budget", cmp.Or(string(read.Max), "no maximum: a run can ask for any budget"))
	return warnings
}

// BudgetText describes a template's budget as an addition to a list, such as ", budget 5 USD".
func BudgetText(b *kind.TemplateBudgetBody) (text string) {
	if b.Default != "" {
		text += ", budget " + string(b.Default)
	}
	if b.Max != "" {
		text += ", max budget " + string(b.Max)
	}
	return text
}

// CheckBudgetLevel returns ErrBudgetLevel if a cluster has no budgets of runs. Call it before setting
// a template, which would otherwise exist without its budget.
func CheckBudgetLevel(ctx context.Context, conn grpc.ClientConnInterface, tenant []byte) error {
	t, err := cretov1.NewIdentityServiceClient(conn).GetTenant(ctx, &cretov1.GetTenantRequest{Tenant: tenant})
	if err == nil && t.GetActiveLevel() < level.RunBudgets {
		return ErrBudgetLevel
	}
	return err
}
