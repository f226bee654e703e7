package cmdenv

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/creto-systems/creto/cli/exit"
	"github.com/creto-systems/creto/internal/table"
)

// DecimalMarkFlag adds --decimal-mark to a command that reads a table.
func DecimalMarkFlag(c *cobra.Command, f *table.Format) {
	choiceFlag(c, &f.DecimalMark, "decimal-mark", "decimal mark in the CSV file: point or comma (default: inferred)", table.Point, table.Comma)
}

// TableFlags adds --decimal-mark and --date-order to a command that reads a table with dates.
func TableFlags(c *cobra.Command, f *table.Format) {
	DecimalMarkFlag(c, f)
	choiceFlag(c, &f.DateOrder, "date-order", "order of CSV dates such as 01/02/2026: dmy or mdy (default: inferred)", table.DayFirst, table.MonthFirst)
}

// TableError adds the exit code to an error of package table, and names the flag that resolves it.
func TableError(err error) error {
	switch {
	case errors.Is(err, table.ErrAmbiguousNumber):
		return exit.LocalError(err, "pass --decimal-mark point or --decimal-mark comma")
	case errors.Is(err, table.ErrAmbiguousDate):
		return exit.LocalError(err, "pass --date-order dmy or --date-order mdy")
	}
	return exit.LocalOr(err)
}

func choiceFlag[T ~string](c *cobra.Command, value *T, name, usage string, choices ...T) {
	flag := &choice[T]{value: value}
	for _, s := range choices {
		flag.choices = append(flag.choices, string(s))
	}
	c.Flags().Var(flag, name, usage)
	OneOf(c, name, flag.choices...)
}

// choice is a flag value that accepts one of a fixed list of strings.
type choice[T ~string] struct {
	value   *T
	choices []string
}

func (c *choice[T]) String() string { return string(*c.value) }
func (c *choice[T]) Type() string   { return "string" }

func (c *choice[T]) Set(s string) error {
	if !slices.Contains(c.choices, s) {
		return fmt.Errorf("use %s", strings.Join(c.choices, " or "))
	}
	*c.value = T(s)
	return nil
}
