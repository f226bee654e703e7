package sandbox

import (
	"errors"

	"github.com/spf13/cobra"

	"github.com/creto-systems/creto/cli/cmdenv"
	"github.com/creto-systems/creto/cli/exit"
	"github.com/creto-systems/creto/sandbox/daemon"
)

type diagnosisView struct {
	Backend   string   `json:"backend"`
	Isolation string   `json:"isolation"`
	Works     bool     `json:"works"`
	Problems  []string `json:"problems,omitempty" table:"-"`
}

func (d diagnosisView) QuietID() string { return d.Backend }

func newDoctorCmd(env *cmdenv.Env) *cobra.Command {
	var file string
	c := &cobra.Command{
		Use: "doctor", Short: "Check that this host can run sandboxes",
		Long: `Boot and destroy a sandbox with each backend of a node's configuration file, or with gVisor. If one
fails, print what the host lacks and how to fix it, and exit with 1. The command needs no cluster.
Run it as the user that runs the node.`,
		Example: `  sudo creto sandbox doctor
  sudo creto sandbox doctor --config /etc/creto/sandbox.yaml`,
		Args:        cmdenv.NoArgs,
		Annotations: map[string]string{cmdenv.LocalOnly: "1"},
		RunE: func(c *cobra.Command, _ []string) error {
			config, err := daemon.LoadConfig(file)
			if err != nil {
				return exit.LocalError(err)
			}
			var rows []diagnosisView
			var fixes []string
			for _, backend := range config.Backends {
				class, problems := backend.Diagnose(c.Context())
				rows = append(rows, diagnosisView{backend.String(), class.String(), len(problems) == 0, problems})
				for _, problem := range problems {
					fixes = append(fixes, backend.String()+": "+problem)
				}
			}
			if err := cmdenv.PrintList(env, rows); err != nil || len(fixes) == 0 {
				return err
			}
			return exit.LocalError(errors.New("a backend cannot run sandboxes on this host"), fixes...)
		},
	}
	c.Flags().StringVar(&file, "config", "", "the node's configuration file")
	return c
}
