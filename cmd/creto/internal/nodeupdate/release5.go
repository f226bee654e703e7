package nodeupdate

import (
	"bufio"
	"context"
	"fmt"
	"net"
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/creto-systems/creto/cmd/creto/node/datadir"
	"github.com/creto-systems/creto/internal/lib/ctxtime"
	"github.com/creto-systems/creto/nhi/spiffe"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// A node of release 0.5 takes new model calls until it stops, and then gives them only 30 seconds.
// For its upgrade, the host's firewall refuses new connections instead.

const (
	firewallTable = "inet creto_drain"
	// reuseTime is how long clients can send more requests on connections that are already open.
	reuseTime = 2 * time.Minute
)

func (u *update) drainRelease5(ctx context.Context) (running int, err error) {
	if u.before.alone() {
		return u.awaitNoRequests(ctx, u.Wait)
	}
	if err := u.rejectPackets(ctx, "syn"); err != nil {
		u.Log("warning: this version needs nftables to refuse new calls (%v). Only a load balancer that checks the node's /readyz avoids it now.", err)
		if _, err := u.requestDrain(ctx, &cretov1.DrainRequest{}); err != nil {
			return 0, err
		}
		if err := ctxtime.Sleep(ctx, u.Delay); err != nil {
			return 0, err
		}
		return u.awaitNoRequests(ctx, u.Wait)
	}
	first := min(reuseTime, u.Wait/2)
	if running, err = u.awaitNoRequests(ctx, first); err != nil || running == 0 {
		return running, err
	}
	// A busy client never leaves its connection. Reset that at its next request, which the node then
	// never sees, and the client repeats. A client that receives a stream sends no data.
	u.Log("Some clients keep their connections. Their next request is refused, so that they reconnect.")
	if err := u.rejectPackets(ctx, "psh"); err != nil {
		return 0, err
	}
	return u.awaitNoRequests(ctx, u.Wait-first)
}

// rejectPackets resets the connections to the HTTP API that send a TCP flag. The rule expires by
// itself if this process dies.
func (u *update) rejectPackets(ctx context.Context, flag string) error {
	api, err := net.ResolveTCPAddr("tcp", u.old.Listen.API)
	if err != nil {
		return err
	}
	destination := ""
	switch {
	case api.IP == nil || api.IP.IsUnspecified():
	case api.IP.To4() != nil:
		destination = "ip daddr " + api.IP.String()
	default:
		destination = "ip6 daddr " + api.IP.String()
	}
	_, err = run(ctx, "nft", fmt.Sprintf(`table %s {
		set ports { type inet_service; flags timeout; elements = { %d timeout %.0fs }; }
		chain input {
			type filter hook input priority -10;
			%s tcp dport @ports tcp flags & %s != 0 reject with tcp reset;
		}
	}`, firewallTable, api.Port, (u.Wait+5*time.Minute).Seconds(), destination, flag))
	return err
}

func removeFirewallRules(ctx context.Context) {
	_, _ = run(ctx, "nft", "delete table "+firewallTable) // fails if there are none
}

// awaitNoRequests waits until the gateway has been idle for a second, and returns its open requests.
func (u *update) awaitNoRequests(ctx context.Context, limit time.Duration) (open int, err error) {
	for start, busy := time.Now(), time.Now(); time.Since(busy) < time.Second && time.Since(start) < limit; {
		if open, err = u.openRequests(ctx); err != nil {
			return 0, fmt.Errorf("read the node's metrics: %w", err)
		}
		if open > 0 {
			busy = time.Now()
		}
		if err := ctxtime.Sleep(ctx, 2*pollInterval); err != nil {
			return 0, err
		}
	}
	return open, nil
}

// openRequests reads the gateway's metric, with the node's own certificate.
func (u *update) openRequests(ctx context.Context) (int, error) {
	scheme, transport := "http://", &http.Transport{DisableKeepAlives: true}
	if !u.old.PlainMetrics {
		files := datadir.SVIDFiles(u.old.Path(datadir.SVIDDir))
		bundle, err := spiffe.LoadBundle(files.Bundle)
		if err != nil {
			return 0, err
		}
		source, err := spiffe.OpenSource(time.Now, bundle.TrustDomain(), files)
		if err != nil {
			return 0, err
		}
		scheme, transport.TLSClientConfig = "https://", spiffe.ClientTLS(source, spiffe.AllowRoles(bundle.TrustDomain(), spiffe.RoleNode))
	}
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, scheme+u.old.Listen.Metrics+"/metrics", nil)
	if err != nil {
		return 0, err
	}
	resp, err := (&http.Client{Transport: transport, Timeout: statusTimeout}).Do(req)
	if err != nil {
		return 0, err
	}
	defer resp.Body.Close()
	for lines := bufio.NewScanner(resp.Body); lines.Scan(); {
		if value, ok := strings.CutPrefix(lines.Text(), "creto_inference_open_requests "); ok {
			return strconv.Atoi(value)
		}
	}
	return 0, fmt.Errorf("they do not count the gateway's requests (status %s)", resp.Status)
}
