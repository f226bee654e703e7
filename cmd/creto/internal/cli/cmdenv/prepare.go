package cmdenv

import (
	"fmt"

	"github.com/spf13/cobra"
)

// Prepare resolves the settings, and the names in them, before a command runs.
func (env *Env) Prepare(c *cobra.Command) (err error) {
	env.Command = c.CommandPath()
	s := &env.Settings
	if err := s.Resolve(c, env.Getenv); err != nil {
		return err
	}
	if c.Annotations[LocalOnly] != "" || c.Annotations[ShowsBad] != "" {
		return nil
	}
	env.enableLabels(c.Context())
	if account := s.Values["account"]; account != "" {
		if s.Account, err = env.ResolveAccount(c.Context(), account); err != nil {
			return fmt.Errorf("%s: %w", s.From["account"], err)
		}
	}
	return nil
}
