package cmdenv

import (
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/creto-systems/creto/cli/exit"
	"github.com/creto-systems/creto/internal/shellword"
)

// ShellFlag adds --shell.
func ShellFlag(c *cobra.Command, shell *string) {
	c.Flags().StringVar(shell, "shell", "sh", "sh, fish or powershell")
	OneOf(c, "shell", "sh", "fish", "powershell")
}

// ShellExport returns a function that formats the command to set an environment variable.
func ShellExport(shell string) (func(name, value string) string, error) {
	switch shell {
	case "sh":
		return func(n, v string) string { return "export " + n + "=" + shellword.Quote(v) }, nil
	case "fish":
		return func(n, v string) string { return "set -gx " + n + " " + shellword.Quote(v) }, nil
	case "powershell":
		return func(n, v string) string { return "$env:" + n + " = '" + strings.ReplaceAll(v, "'", "''") + "'" }, nil
	}
	return nil, exit.UsageError(fmt.Errorf("--shell %q is not sh, fish or powershell", shell))
}
