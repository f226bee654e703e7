package ledger

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"net/url"
	"time"

	"github.com/spf13/cobra"

	"github.com/creto-systems/creto/cli/cmdenv"
	"github.com/creto-systems/creto/cli/exit"
	"github.com/creto-systems/creto/internal/boundedfile"
	"github.com/creto-systems/creto/internal/outproxy"
	"github.com/creto-systems/creto/internal/textfile/storedtext"
	"github.com/creto-systems/creto/ledger/monitor"
	"github.com/creto-systems/creto/ledger/verify"
)

type monitorNodeView struct {
	URL     string       `json:"url"`
	Size    cmdenv.Count `json:"size"`
	Problem string       `json:"problem,omitempty"`
}

// String is a node in a table.
func (n monitorNodeView) String() string {
	if n.Problem != "" {
		return fmt.Sprintf("%s  rejected: %s", n.URL, n.Problem)
	}
	return fmt.Sprintf("%s  size %s", n.URL, n.Size)
}

type monitorView struct {
	Size  cmdenv.Count      `json:"size"`
	Root  string            `json:"root"`
	Time  cmdenv.Instant    `json:"cosigned"`
	Nodes []monitorNodeView `json:"nodes"`
}

func (m monitorView) QuietID() string { return m.Size.String() }

// NewMonitorCmd returns the `creto monitor` command.
func NewMonitorCmd(env *cmdenv.Env) *cobra.Command {
	var o struct {
		urls     []string
		dir      string
		interval time.Duration
		maxAge   time.Duration
		once     bool
	}
	c := &cobra.Command{
		Use: "monitor", Short: "Monitor a cluster for forks and rewritten history",
		Long: `Poll the nodes' read listeners, verify each new checkpoint against the trust file, and check that
it extends the previous one. The latest checkpoint is saved in --dir, so rewritten history is
detected across restarts. List every node to detect nodes that disagree. No credentials are
needed.

Conflicting checkpoints end the command with exit code 12 and an evidence file for creto verify.
With --once, exit code 13 means that no checkpoint satisfies the trust file, 6 that no node
responded, and 9 that only some nodes returned a trusted checkpoint.`,
		Example: `  creto monitor --url https://node1:7402 --url https://node2:7402 --ca bundle.pem --trust trust.txt --dir seen
  creto monitor --once --max-age 30m --url https://node1:7402 --trust trust.txt --dir seen -o json`,
		Args:        cmdenv.NoArgs,
		Annotations: map[string]string{cmdenv.LocalOnly: "1"},
	}
	f := c.Flags()
	f.StringArrayVar(&o.urls, "url", nil, "base URL of a node's read listener (repeatable)")
	f.StringVar(&o.dir, "dir", "", "directory for saved checkpoints and evidence")
	f.DurationVar(&o.interval, "interval", 10*time.Second, "polling interval")
	f.DurationVar(&o.maxAge, "max-age", 0, "warn (or fail, with --once) if the latest checkpoint is older than this; idle clusters refresh it every ten minutes")
	f.BoolVar(&o.once, "once", false, "check once and exit")
	c.RunE = func(c *cobra.Command, _ []string) error {
		switch {
		case len(o.urls) == 0:
			return exit.UsageError(errors.New("no --url"), "pass --url for each node's read listener (listen.read in node.yaml)")
		case o.dir == "":
			return exit.UsageError(errors.New("no --dir"), "pass --dir with a directory for saved checkpoints")
		case env.Settings.Trust == "":
			return exit.UsageError(errors.New("no trust file"), "pass --trust FILE; download the file with `creto ledger trust`")
		case o.interval < time.Second || o.maxAge < 0:
			return exit.UsageError(errors.New("--interval must be at least 1s and --max-age must not be negative"))
		}
		for _, u := range o.urls {
			if p, err := url.Parse(u); err != nil || p.Host == "" || p.Scheme != "https" && p.Scheme != "http" {
				return exit.UsageError(fmt.Errorf("--url: %q is not https://HOST:PORT", u))
			}
		}
		trust, err := env.ReadTrust()
		if err != nil {
			return err
		}
		client, err := monitorClient(env)
		if err != nil {
			return err
		}
		m, err := monitor.Open(monitor.Config{Trust: trust, Sources: o.urls, Dir: o.dir, HTTP: client, Now: time.Now, Logger: slog.New(slog.DiscardHandler)})
		switch {
		case errors.Is(err, monitor.ErrInUse):
			return exit.LocalError(err, "use a separate directory for each monitor")
		case err != nil:
			return exit.LocalError(err)
		}
		err = followSpine(c.Context(), env, m, o.interval, o.once, o.maxAge)
		if cerr := m.Close(); err == nil && cerr != nil {
			err = exit.LocalError(cerr)
		}
		return err
	}
	return c
}

// monitorClient speaks to read listeners: with the cluster's own bundle where --ca says so, otherwise as to any web server.
func monitorClient(env *cmdenv.Env) (*http.Client, error) {
	t := outproxy.New(&http.Transport{MaxIdleConnsPerHost: 1, TLSHandshakeTimeout: 10 * time.Second, ResponseHeaderTimeout: 15 * time.Second})
	if env.Settings.CA != "" {
		pem, err := boundedfile.Read(env.Settings.CA, 1<<20)
		if err != nil {
			return nil, exit.LocalError(fmt.Errorf("read trust bundle: %w", err))
		}
		roots := x509.NewCertPool()
		if !roots.AppendCertsFromPEM(storedtext.Decode(pem)) {
			return nil, exit.LocalError(fmt.Errorf("read trust bundle: %s has no certificate", env.Settings.CA))
		}
		// A node's certificate names its SPIFFE ID and no host. Which node answers does not matter: what it says is signed.
		t.TLSClientConfig = &tls.Config{MinVersion: tls.VersionTLS13, InsecureSkipVerify: true, VerifyConnection: func(s tls.ConnectionState) error {
			between := x509.NewCertPool()
			for _, c := range s.PeerCertificates[1:] {
				between.AddCert(c)
			}
			_, err := s.PeerCertificates[0].Verify(x509.VerifyOptions{Roots: roots, Intermediates: between})
			return err
		}}
	}
	return &http.Client{Transport: t, CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }}, nil
}

// followSpine looks until something contradicts what was seen before, or ctx ends.
func followSpine(ctx context.Context, env *cmdenv.Env, m *monitor.Monitor, interval time.Duration, once bool, maxAge time.Duration) error {
	tick := time.NewTicker(interval)
	defer tick.Stop()
	problems := make(map[string]string)
	frozen := false
	for {
		seen, err := m.Check(ctx)
		if fork, ok := errors.AsType[*monitor.ForkError](err); ok {
			return &exit.Failure{Code: exit.Consistency, Err: fork,
				Hints: []string{"verify the evidence: creto verify " + fork.File + " --trust FILE", "keep the evidence and stop relying on this cluster"}}
		}
		if err != nil {
			return exit.LocalError(err)
		}
		if seen.Restore != nil {
			env.Infof("note: %s; the checkpoint from before is kept in %s", seen.Restore, seen.Kept)
		}
		v := monitorView{Size: cmdenv.Count(seen.Size), Root: cmdenv.HexHash(seen.Root)}
		if !seen.Time.IsZero() {
			v.Time = cmdenv.InstantNs(seen.Time.UnixNano())
		}
		for _, s := range seen.Sources {
			n := monitorNodeView{URL: s.URL, Size: cmdenv.Count(s.Size)}
			if s.Err != nil {
				n.Problem = s.Err.Error()
			}
			v.Nodes = append(v.Nodes, n)
			if !once && problems[s.URL] != n.Problem && n.Problem != "" {
				env.Infof("%s rejected: %s", s.URL, n.Problem)
			}
			problems[s.URL] = n.Problem
		}
		if once {
			return monitored(env, v, seen, maxAge)
		}
		if age := time.Since(seen.Time); maxAge > 0 && !seen.Time.IsZero() && frozen != (age > maxAge) {
			if frozen = !frozen; frozen {
				env.Infof("the newest head, of size %d, is %s old, more than %s: the cluster has stopped or is withholding newer checkpoints", seen.Size, age.Round(time.Second), maxAge)
			} else {
				env.Infof("the newest head, of size %d, is fresh again", seen.Size)
			}
		}
		if seen.Grown {
			if err := env.PrintObject(v); err != nil {
				return err
			}
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-tick.C:
		}
	}
}

// monitored shows one look, and says what is wrong with it if nothing of it counts.
func monitored(env *cmdenv.Env, v monitorView, seen *monitor.Seen, maxAge time.Duration) error {
	if err := env.PrintObject(v); err != nil {
		return err
	}
	var first error
	for _, s := range seen.Sources {
		if s.Err == nil {
			if age := time.Since(seen.Time); maxAge > 0 && age > maxAge {
				return &exit.Failure{Code: exit.Untrusted, Err: fmt.Errorf("the newest head is %s old, more than %s", age.Round(time.Second), maxAge),
					Hints: []string{"the cluster has stopped or is withholding newer checkpoints; idle clusters refresh theirs every ten minutes"}}
			}
			for _, n := range v.Nodes {
				if n.Problem != "" {
					env.Incomplete("%s was not compared: %s", n.URL, n.Problem)
				}
			}
			return nil
		}
		if first == nil {
			first = s.Err
		}
	}
	for _, is := range []error{verify.ErrUnknownLog, verify.ErrNoQuorum, verify.ErrOutOfPeriod, verify.ErrLeftBranch, verify.ErrSignature} {
		if errors.Is(first, is) {
			return &exit.Failure{Code: exit.Untrusted, Err: first, Hints: []string{"check that the trust file is current by confirming its fingerprint with the operator"}}
		}
	}
	return &exit.Failure{Code: exit.Unavailable, Err: fmt.Errorf("no node returned a trusted checkpoint: %w", first)}
}
