package cli

import (
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"github.com/creto-systems/creto/cli/cmdenv"
)

// TestHelp demands of every command that it says what it does, with an example.
func TestHelp(t *testing.T) {
	env := &cmdenv.Env{Getenv: func(string) string { return "" }}
	var walk func(c *cobra.Command)
	walk = func(c *cobra.Command) {
		if c.Name() == "help" {
			return
		}
		if c.Short == "" || strings.HasSuffix(c.Short, ".") {
			t.Errorf("%s: short help %q", c.CommandPath(), c.Short)
		}
		if !c.HasSubCommands() && c.Example == "" {
			t.Errorf("%s has no example", c.CommandPath())
		}
		for line := range strings.SplitSeq(c.Example, "\n") {
			if c.Example != "" && !strings.HasPrefix(line, "  ") {
				t.Errorf("%s: example line %q is not indented", c.CommandPath(), line)
			}
		}
		if c.HasParent() && !c.Runnable() {
			t.Errorf("%s cannot run", c.CommandPath())
		}
		for _, sub := range c.Commands() {
			walk(sub)
		}
	}
	root := root(env)
	walk(root)
	for _, want := range strings.Fields(`server dev sandbox-node init cluster tenant account token identity delegation policy event quota usage price approval
		sandbox ledger verify demo load config env version completion`) {
		if c, _, err := root.Find([]string{want}); err != nil || c == root {
			t.Errorf("there is no command %s", want)
		}
	}
}

// TestSecretsAreNoFlags holds every flag's name against what must never stand on a command line.
func TestSecretsAreNoFlags(t *testing.T) {
	env := &cmdenv.Env{Getenv: func(string) string { return "" }}
	allowed := []string{"passphrase-file", "new-passphrase-file", "token-file", "join-token-file", "kafka-password-file", "password-file", "secret-file", "signing-secret-file", "client-secret-file", "stripe-webhook-secret-file"}
	var walk func(c *cobra.Command)
	walk = func(c *cobra.Command) {
		for _, set := range []interface{ FlagUsages() string }{c.Flags(), c.PersistentFlags()} {
			for line := range strings.SplitSeq(set.FlagUsages(), "\n") {
				for word := range strings.FieldsSeq(line) {
					name, ok := strings.CutPrefix(word, "--")
					if !ok || slices.Contains(allowed, name) {
						continue
					}
					if name == "secret" && (strings.HasPrefix(c.CommandPath(), "creto sandbox ") || c.CommandPath() == "creto run") {
						continue // it takes the name of a node's secret, not a value
					}
					if name == "seed" && c.CommandPath() == "creto audit sample" {
						continue // a sampling seed is published with the sample
					}
					for _, secret := range []string{"passphrase", "password", "secret", "seed"} {
						if strings.Contains(name, secret) {
							t.Errorf("%s: flag --%s takes a secret", c.CommandPath(), name)
						}
					}
				}
			}
		}
		for _, sub := range c.Commands() {
			walk(sub)
		}
	}
	walk(root(env))
}
