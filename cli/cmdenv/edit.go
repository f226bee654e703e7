package cmdenv

import (
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/creto-systems/creto/cli/exit"
)

// An Edit is the command line of a command that changes only the settings that it is given. It has
// the values of --remove: FLAG for a setting or a whole list, and FLAG=NAME for one item of a list.
type Edit struct {
	flags     *pflag.FlagSet
	removable []string
	removals  []string
}

// AddFlag adds --remove to a command. A list is named in removable as FLAG=NAME.
func (e *Edit) AddFlag(c *cobra.Command, removable ...string) {
	e.flags, e.removable = c.Flags(), removable
	e.flags.Var(e, "remove", "`SETTING` to remove: "+strings.Join(removable, ", ")+" (repeatable)")
}

// Set parses a value of --remove.
func (e *Edit) Set(text string) error {
	flag, _, isItem := strings.Cut(text, "=")
	isList := slices.ContainsFunc(e.removable, func(r string) bool { return strings.HasPrefix(r, flag+"=") })
	if !isList && (isItem || !slices.Contains(e.removable, flag)) {
		return fmt.Errorf("use one of %s", strings.Join(e.removable, ", "))
	}
	e.removals = append(e.removals, text)
	return nil
}

func (e *Edit) String() string { return strings.Join(e.removals, ",") }

// Type names the flag's type in help.
func (*Edit) Type() string { return "stringArray" }

// Gives reports whether the command line has a flag.
func (e *Edit) Gives(flag string) bool { return e.flags.Changed(flag) }

// Removes reports whether --remove names a whole setting.
func (e *Edit) Removes(flag string) bool { return slices.Contains(e.removals, flag) }

// Keep sets a flag's field to the stored value, unless the flag is given or removed.
func Keep[T any](e *Edit, flag string, field *T, stored T) {
	if !e.Gives(flag) && !e.Removes(flag) {
		*field = stored
	}
}

// KeepItems adds to a flag's list the stored items that are neither given nor removed. Removing NAME
// also removes the items whose names start with "NAME=".
func KeepItems[T any](e *Edit, flag string, list *[]T, stored []T, name func(T) string) error {
	kept := slices.Clone(stored)
	for _, removal := range e.removals {
		target, ok := strings.CutPrefix(removal, flag+"=")
		if !ok {
			continue
		}
		matches := func(item T) bool { return strings.HasPrefix(name(item)+"=", target+"=") }
		if !slices.ContainsFunc(stored, matches) {
			return &exit.Failure{Code: exit.NotFound, Err: fmt.Errorf("--remove %s: %q is not set; the current list is %q", removal, target, Map(stored, name))}
		}
		kept = slices.DeleteFunc(kept, matches)
	}
	given := Map(*list, name)
	kept = slices.DeleteFunc(kept, func(item T) bool { return e.Removes(flag) || slices.Contains(given, name(item)) })
	*list = append(kept, *list...)
	return nil
}

// Regrant returns somebody's roles or groups after a command has named some. With remove, the others
// stay. Without it, given is the whole list, because keeping more would leave access that the caller
// meant to end. A list that both adds and omits something could mean either, and is refused. The names
// in defaults do not count, because nobody needs to have granted them.
func Regrant(current, given, remove []string, defaults ...string) ([]string, error) {
	without := func(list []string, others ...[]string) []string {
		return slices.DeleteFunc(slices.Clone(list), func(name string) bool { return slices.Contains(slices.Concat(others...), name) })
	}
	if unknown := without(remove, current); len(unknown) > 0 {
		return nil, &exit.Failure{Code: exit.NotFound, Err: fmt.Errorf("--remove %s: it is not among %q", unknown[0], current)}
	}
	if len(remove) > 0 {
		return append(without(current, remove, given), given...), nil
	}
	added, omitted := without(given, current, defaults), without(current, given, defaults)
	if len(added) > 0 && len(omitted) > 0 {
		return nil, exit.UsageError(fmt.Errorf("this would add %s, but also remove %s", strings.Join(added, ", "), strings.Join(omitted, ", ")),
			"to add, name all of: "+strings.Join(append(without(current, given), given...), " "),
			"to replace, add --remove "+strings.Join(without(current, given), " --remove "))
	}
	return given, nil
}
