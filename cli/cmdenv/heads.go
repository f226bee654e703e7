package cmdenv

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/creto-systems/creto/cli/heads"
	"github.com/creto-systems/creto/internal/boundedfile"
	creto "github.com/creto-systems/creto/sdk/go"
)

// headsOff is the value of the setting with which nothing is remembered.
const headsOff = "off"

// headsWait bounds what the comparison may take: a cluster that does not answer is the command's own business.
const headsWait = 2 * time.Second

// headless are commands with which operators look at a cluster, or fetch what shows its state, whatever that is.
var headless = []string{"creto cluster", "creto debug", "creto dev", "creto ledger checkpoint", "creto ledger consistency", "creto ledger trust", "creto ledger audit"}

// SavesHeads reports whether commands compare and save the cluster's head. A development cluster is
// not there to stay.
func (s *Settings) SavesHeads() bool { return s.heads != headsOff && (s.heads != "" || s.Ready == nil) }

// checkHead runs heads.Check once for each command.
func (env *Env) checkHead(ctx context.Context, c *creto.Client) error {
	if env.headChecked || !env.Settings.SavesHeads() {
		return nil
	}
	env.headChecked = true
	for _, p := range headless {
		if env.Command == p || strings.HasPrefix(env.Command, p+" ") {
			return nil
		}
	}
	// The command itself needs time as well, if only to find out why nobody answers.
	ctx, cancel := context.WithTimeout(ctx, min(headsWait, env.Settings.Timeout/2))
	defer cancel()
	defer func() {
		if errors.Is(ctx.Err(), context.DeadlineExceeded) && !env.Settings.Quiet {
			env.Infof("no answer yet from %s; trying for %s (--timeout)", strings.Join(env.Settings.Addrs, ", "), env.Settings.Timeout)
		}
	}()
	return heads.Check(ctx, c, env.Settings.heads, env.Settings.clusterIdentity, env.Infof)
}

// clusterIdentity returns the trust bundle, or else the URL and tenant, since many clusters share a URL's CA.
func (s *Settings) clusterIdentity() ([]byte, error) {
	if s.UsesURL() {
		return fmt.Append(nil, s.Addrs, s.Tenant), nil
	}
	return boundedfile.Read(s.CA, 1<<20)
}

// CompareHead calls [heads.Compare] with the directory of these settings.
func (s *Settings) CompareHead(ctx context.Context, c *creto.Client) (*creto.Restore, error) {
	return heads.Compare(ctx, c, s.heads, false)
}

// CompareHeadAsOperator is CompareHead for a client that trusts only the CA in the recovery file.
func (s *Settings) CompareHeadAsOperator(ctx context.Context, c *creto.Client) (*creto.Restore, error) {
	return heads.Compare(ctx, c, s.heads, true)
}
