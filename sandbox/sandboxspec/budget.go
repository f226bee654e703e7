package sandboxspec

import (
	"cmp"
	"fmt"

	"github.com/creto-systems/creto/meter/money"
	"github.com/creto-systems/creto/sandbox/kind"
)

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
