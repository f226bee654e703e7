package agent

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/creto-systems/creto/cmd/creto/internal/cli/cmdenv"
	"github.com/creto-systems/creto/cmd/creto/internal/launch"
	"github.com/creto-systems/creto/cmd/creto/internal/session"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// Limits on the requests that ask whether an agent is supervised. They delay a program's start.
const (
	gatewayPatience = 5 * time.Second
	clusterPatience = 2 * time.Second
)

// supervise installs the hook in a command if the token's agent is supervised.
func (o *runOptions) supervise(ctx context.Context, env *cmdenv.Env, command *launch.Command, gateway launch.Gateway) error {
	supervised, known := isSupervised(ctx, env, gateway)
	if err := ctx.Err(); err != nil {
		return err
	}
	if !known && launch.SupportsHook(o.client, command.Args[0]) {
		env.Infof("warning: neither the gateway nor the cluster says whether the agent is supervised, so no hook is installed")
	}
	if !supervised {
		return nil
	}
	if len(env.Settings.Addrs) == 0 || env.Settings.CA == "" {
		return cmdenv.LocalError(errors.New("the agent is supervised, and its hook needs a connection to the cluster"),
			"pass --addr HOST:PORT and --ca FILE, or set CRETO_ADDR and CRETO_CA")
	}
	// The client runs hooks in other directories.
	ca, err := filepath.Abs(env.Settings.CA)
	if err != nil {
		return cmdenv.LocalError(err)
	}
	command.Env["CRETO_CA"] = ca
	program, err := os.Executable()
	if err == nil {
		err = command.InstallHook(ctx, o.client, launch.Hook{Program: cmdenv.ShellQuote(program), Wait: o.wait})
	}
	if err != nil {
		return cmdenv.LocalError(fmt.Errorf("cannot start the supervised agent: %w", err), "see docs/guides/supervised-agents.md")
	}
	return nil
}

// isSupervised consults the stored profile, the gateway, which may be all that this machine can reach,
// and then the cluster. Released gateways do not say, and released clusters have no supervised agents.
func isSupervised(ctx context.Context, env *cmdenv.Env, gateway launch.Gateway) (supervised, known bool) {
	if env.AgentIsSupervised() {
		return true, true
	}
	header, reached := askGateway(ctx, env, gateway)
	if header != "" {
		return header == "true", true
	}
	ctx, cancel := context.WithTimeout(ctx, clusterPatience)
	defer cancel()
	cluster, tenant, err := env.DialAsAgent(ctx)
	if err != nil {
		return false, reached
	}
	defer cluster.Close()
	r, err := cretov1.NewToolServiceClient(cluster).FilterOperations(ctx, &cretov1.FilterOperationsRequest{Tenant: tenant[:]})
	return r.GetSupervised(), reached || err == nil || status.Code(err) == codes.Unimplemented
}

// askGateway returns the Creto-Supervised header of the model list, and whether the gateway works.
func askGateway(ctx context.Context, env *cmdenv.Env, gateway launch.Gateway) (header string, reached bool) {
	ctx, cancel := context.WithTimeout(ctx, gatewayPatience)
	defer cancel()
	client, err := session.NewClient(env.Getenv)
	if err != nil {
		return "", false
	}
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, gateway.URL+"/models", nil)
	if err != nil {
		return "", false
	}
	req.Header.Set("Authorization", "Bearer "+gateway.Token)
	resp, err := client.Do(req)
	if err != nil {
		return "", false
	}
	defer resp.Body.Close()
	return resp.Header.Get("Creto-Supervised"), resp.StatusCode < http.StatusInternalServerError
}
