package server

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/creto-systems/creto/cli/cmdenv"
	"github.com/creto-systems/creto/cli/exit"
	"github.com/creto-systems/creto/cli/sample"
	"github.com/creto-systems/creto/gateway"
	creto "github.com/creto-systems/creto/sdk/go"
	"github.com/creto-systems/creto/server"
)

// sampleMarker is the file that marks a data directory whose sample is complete.
const sampleMarker = "sample"

// Runner runs the command line in env, and returns its exit code.
type Runner func(context.Context, *cmdenv.Env) int

// checkSample reports whether the sample must be recorded. A kept directory may have it already.
func (o *devOptions) checkSample() (fill bool, _ error) {
	if u := o.upstream; o.prices+u.url+u.keyFile+u.keyEnv+u.provider != "" || len(u.settings) > 0 || o.admission != gateway.AdmissionCommit {
		return false, exit.UsageError(errors.New("--sample cannot be combined with --prices, --upstream or --admission"),
			"the sample has its own prices and a mock provider; to use yours, omit --sample")
	}
	if entries, _ := os.ReadDir(o.dir); len(entries) == 0 { // StartDev reports an unusable directory
		return true, nil
	}
	if _, err := os.Stat(filepath.Join(o.dir, sampleMarker)); err != nil {
		return false, exit.UsageError(fmt.Errorf("--sample needs a new cluster, but %s is not empty and has no complete sample", o.dir),
			"choose an empty directory, or omit --sample")
	}
	return false, nil
}

// fillSample records the sample week. Its commands ignore the user's environment and configuration.
func fillSample(ctx context.Context, d *server.Dev, r *server.ReadyFile, run Runner) error {
	client, err := dialDev(ctx, r)
	if err != nil {
		return err
	}
	defer client.Close()
	c := sample.Config{Clock: d.Clock, Client: client, Gateway: r.InferenceURL, Dir: filepath.Join(r.DataDir, "sample.tmp")}
	c.Authority, err = creto.NewAgent(creto.AgentConfig{Client: client, Signer: d.AuthorityKey, ID: d.Authority, Tenant: d.Tenant, LedgerID: d.LedgerID})
	if err != nil {
		return err
	}
	ready, config := filepath.Join(c.Dir, "ready.json"), filepath.Join(c.Dir, "config.yaml")
	defer os.RemoveAll(c.Dir)
	if err := errors.Join(os.Mkdir(c.Dir, 0o700), server.WriteReady(ready, r), os.WriteFile(config, []byte("{}"), 0o600)); err != nil {
		return err
	}
	vars := map[string]string{"CRETO_READY": ready, "CRETO_CONFIG": config, "CRETO_HEADS": "off", "CRETO_TIMEOUT": "2m"}
	c.Run = func(ctx context.Context, input string, args ...string) (string, error) {
		var out, stderr strings.Builder
		env := &cmdenv.Env{
			Args: args, In: strings.NewReader(input), Out: &out, Err: &stderr,
			Getenv: func(name string) string { return vars[name] }, Environ: func() []string { return nil },
		}
		if run(ctx, env) != exit.OK {
			return "", fmt.Errorf("creto %s %s: %s", args[0], args[1], strings.TrimSpace(stderr.String()))
		}
		return strings.TrimSpace(out.String()), nil
	}
	if err := sample.Fill(ctx, c); err != nil {
		return err
	}
	return os.WriteFile(filepath.Join(r.DataDir, sampleMarker), nil, 0o600)
}
