package cluster

import (
	"context"
	"encoding/json"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/creto-systems/creto/server/datadir"
	"github.com/creto-systems/creto/test/lane"
)

// clusterStatus is what `creto cluster status -o json` says of a cluster that is not well.
type clusterStatus struct {
	Leader      string    `json:"leader_id"`
	Tolerates   int       `json:"failure_tolerance"`
	TimeQuality string    `json:"time_quality"`
	CertExpires time.Time `json:"certificate_expires"`
	DiskFree    uint64    `json:"disk_free_bytes"`
	TimeStatus  struct {
		Clocks []struct {
			Node  string `json:"node_id"`
			State string `json:"state"`
		} `json:"clocks"`
	} `json:"time_status"`
	Members []struct {
		Node    string `json:"node_id"`
		Known   bool   `json:"known"`
		Healthy bool   `json:"healthy"`
		Lag     uint64 `json:"lag"`
	} `json:"members"`
}

// `creto cluster status` tells an operator of a degraded cluster what is wrong, as text and as JSON, from every node that runs: how many
// more nodes may fail, who does not answer and is how far behind, whose clock is not heard, until when the certificate lasts, and how much room the disk has.
func TestStatusOfADegradedCluster(t *testing.T) {
	lane.E2E(t)
	h := newHarness(t, Options{Edit: func(c *datadir.Config) { c.Time.MaxError = 20 * time.Millisecond }})
	l := h.load(h.tenant(), 2)
	h.more(l, 20, 30*time.Second)
	lead, err := h.Leader(t.Context())
	h.ok(err)
	dead := (lead + 1) % 3
	ask := func(ctx context.Context, i int) (st clusterStatus, text string, err error) {
		if text, err = h.CLI(ctx, append([]string{"cluster", "status"}, h.Operator(i)...)...); err != nil {
			return st, text, fmt.Errorf("%w: %s", err, text)
		}
		out, err := h.CLI(ctx, append([]string{"cluster", "status", "-o", "json"}, h.Operator(i)...)...)
		if err == nil {
			err = json.Unmarshal([]byte(out), &st)
		}
		return st, text, err
	}
	has := func(text string, words ...string) error {
		for _, w := range words {
			if !strings.Contains(text, w) {
				return fmt.Errorf("the text does not say %q:\n%s", w, text)
			}
		}
		return nil
	}
	h.ok(Eventually(t.Context(), 30*time.Second, "a healthy cluster", func(ctx context.Context) error {
		st, text, err := ask(ctx, lead)
		if err == nil && (st.Tolerates != 1 || !strings.HasPrefix(st.TimeQuality, "GOOD") || st.DiskFree == 0 || time.Until(st.CertExpires) < time.Hour) {
			err = fmt.Errorf("got %+v", st)
		}
		if err == nil {
			err = has(text, "healthy", "GOOD")
		}
		return err
	}))

	h.ok(h.Kill(dead))
	h.more(l, 40, 30*time.Second)
	for i := range h.Nodes {
		if i == dead {
			continue
		}
		h.ok(Eventually(t.Context(), 30*time.Second, "what is wrong", func(ctx context.Context) error {
			st, text, err := ask(ctx, i)
			if err != nil {
				return err
			}
			if st.Tolerates != 0 || st.DiskFree == 0 || time.Until(st.CertExpires) < time.Hour {
				return fmt.Errorf("got %+v, want no more failures tolerated, room and a certificate", st)
			}
			for _, m := range st.Members {
				if gone := m.Node == h.Nodes[dead].ID.String(); !m.Known || m.Healthy == gone || gone && m.Lag == 0 {
					return fmt.Errorf("member %+v, gone: %v", m, gone)
				}
			}
			for _, k := range st.TimeStatus.Clocks {
				if gone := k.Node == h.Nodes[dead].ID.String(); gone != (k.State == "silent") {
					return fmt.Errorf("clock %+v, gone: %v", k, gone)
				}
			}
			return has(text, "is unreachable or lagging", "entries behind", "failure tolerance    0", "certificate expires", "disk free bytes", "time quality", "2 of 3 clocks agree")
		}))
	}

	// Without a majority the one that is left says that nobody leads, and promises nothing.
	left := 3 - lead - dead
	h.ok(h.Kill(lead))
	h.ok(Eventually(t.Context(), 60*time.Second, "no leader", func(ctx context.Context) error {
		st, _, err := ask(ctx, left)
		if err == nil && (st.Leader != "" || st.Tolerates != 0) {
			err = fmt.Errorf("got %+v, want no leader", st)
		}
		return err
	}))
	h.ok(h.StartNode(lead))
	h.ok(h.StartNode(dead))
	h.ok(h.WaitReady(t.Context()))
	h.end()
}
