package main

import (
	"log"
	"os"
	"os/exec"
	"path/filepath"
	"strings"

	"github.com/creto-systems/creto/server/datadir"
	"github.com/creto-systems/creto/server/timekeeper"
)

const setupPrices = `{"small": {"litellm_provider": "openai", "mode": "chat", "max_input_tokens": 8000,
  "input_cost_per_token": 0.001, "output_cost_per_token": 0.002}}
`

// site is an operator's directory.
type site struct {
	*maker
	dir, nodeDir string
	clock        timekeeper.TestClock
}

func (s *site) config() *datadir.Config {
	return must(datadir.LoadConfig(filepath.Join(s.nodeDir, datadir.ConfigFile)))
}

// run runs a command of the released binary, with the exported keys of a role unless it is empty.
func (s *site) run(role, line string) string {
	log.Print("creto ", line)
	cmd := exec.CommandContext(s.ctx, s.bin, strings.Fields(line)...)
	cmd.Dir, cmd.Stderr = s.dir, os.Stderr
	cmd.Env = []string{"HOME=" + filepath.Join(s.dir, "home"), "TZ=UTC", "CRETO_PASSPHRASE_FILE=passphrase"}
	if role != "" {
		cmd.Env = append(cmd.Env, "CRETO_CONFIG=keys/"+role+"/config.yaml")
	}
	return strings.TrimSpace(string(must(cmd.Output())))
}
