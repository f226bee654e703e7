package meter

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"path/filepath"
	"time"

	"github.com/spf13/cobra"

	"github.com/creto-systems/creto/cli/cmdenv"
	"github.com/creto-systems/creto/cli/exit"
	"github.com/creto-systems/creto/internal/outproxy"
	"github.com/creto-systems/creto/meter/enforce/sidecar"
)

// enforcerRow is how an enforcer stands. JSON names are a contract.
type enforcerRow struct {
	Cluster     string `json:"cluster"`      // reached, away
	Reports     int    `json:"reports"`      // that wait for it
	ReportBytes int64  `json:"report_bytes"` // that they take on disk
	Oldest      string `json:"oldest"`       // how long the first of them has waited
	Refused     int    `json:"refused"`      // that the cluster has not taken
	Listening   bool   `json:"listening"`    // recalls are heard
	Recalled    uint64 `json:"recalled"`     // leases
}

func (r enforcerRow) QuietID() string { return fmt.Sprint(r.Reports) }

func newEnforceStatusCmd(env *cmdenv.Env) *cobra.Command {
	var dir string
	c := &cobra.Command{
		Use: "status", Short: "Show the sidecar's connection and unsent reports",
		Long: `Show how many reports the sidecar in --dir has not yet sent, and the age of the oldest. Reports
that the cluster refused appear in the ledger and in the sidecar's log.

The output also shows how many leases were recalled and whether the sidecar is listening for
recalls. It starts listening when it takes its first lease.`,
		Example:     "  creto enforce status --dir enforcer",
		Args:        cmdenv.NoArgs,
		Annotations: map[string]string{cmdenv.LocalOnly: "yes"},
		RunE: func(c *cobra.Command, _ []string) error {
			s, err := askEnforcer(c.Context(), filepath.Join(dir, "enforcer.sock"))
			if err != nil {
				return exit.LocalError(fmt.Errorf("query the sidecar: %w", err), "is `creto enforce --dir "+dir+"` running?")
			}
			r := enforcerRow{"reached", s.Reports, s.ReportBytes, time.Duration(s.OldestSeconds * float64(time.Second)).Round(time.Second).String(), s.Refused, s.Listening, s.Recalled}
			if s.Away {
				r.Cluster = "away"
			}
			return env.PrintObject(r)
		},
	}
	c.Flags().StringVar(&dir, "dir", "creto-enforcer", "the sidecar's directory")
	return c
}

func askEnforcer(ctx context.Context, socket string) (s sidecar.Status, err error) {
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	t := outproxy.New(&http.Transport{DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, "unix", socket)
	}})
	defer t.CloseIdleConnections()
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://creto/v1/status", nil)
	if err != nil {
		return s, err
	}
	resp, err := (&http.Client{Transport: t}).Do(req)
	if err != nil {
		return s, err
	}
	err = json.NewDecoder(io.LimitReader(resp.Body, 64<<10)).Decode(&s)
	if err == nil && resp.StatusCode != http.StatusOK {
		err = errors.New(resp.Status)
	}
	return s, errors.Join(err, resp.Body.Close())
}
