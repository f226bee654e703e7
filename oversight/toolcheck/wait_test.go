package toolcheck

import (
	"context"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"

	"github.com/creto-systems/creto/nhi"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// changedCluster is a fakeCluster whose responses are changed by a function.
type changedCluster struct {
	fakeCluster
	change func(d *cretov1.ApprovalDetail)
	ahead  time.Duration // of the local clock
}

func (c *changedCluster) Invoke(ctx context.Context, method string, req, resp any, _ ...grpc.CallOption) error {
	err := c.fakeCluster.Invoke(ctx, method, req, resp)
	if r, ok := resp.(interface {
		GetDetail() *cretov1.ApprovalDetail
	}); ok {
		c.change(r.GetDetail())
	}
	if r, ok := resp.(*cretov1.DescribeApprovalResponse); ok {
		r.Read = &cretov1.ReadInfo{TimeNs: time.Now().Add(c.ahead).UnixNano()}
	}
	return err
}

func (c *changedCluster) checker(t *testing.T) *Checker {
	return &Checker{Cluster: c, StateDir: t.TempDir(), Timeout: time.Minute}
}

func TestHoldUsesLedgerTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for _, ahead := range []time.Duration{time.Hour, -time.Hour} {
			for _, hold := range []time.Duration{0, 20 * time.Second} {
				start := time.Now()
				c := &changedCluster{fakeCluster{outcome: "approved"}, func(d *cretov1.ApprovalDetail) { d.NotBeforeNs = start.Add(ahead + hold).UnixNano() }, ahead}
				_, err := c.checker(t).Authorize(t.Context(), Call{Operation: "tool.Bash", Wait: 2 * hold})
				if err != nil || time.Since(start) != hold {
					t.Errorf("ledger ahead by %v: got %v after %v, want a claim after %v", ahead, err, time.Since(start), hold)
				}
			}
		}
	})
}

func TestVoidedRequestIsReplaced(t *testing.T) {
	for _, outcome := range []string{"pending", "approved"} {
		c := &changedCluster{fakeCluster: fakeCluster{outcome: outcome}}
		c.change = func(d *cretov1.ApprovalDetail) { d.Voided = len(c.requests) == 1 }
		_, err := c.checker(t).Authorize(t.Context(), Call{Operation: "tool.Bash", ID: "1", Wait: time.Minute})
		if err != nil || c.methods[1] != "CancelApproval" || len(c.requests) != 2 || c.lastKey() == c.requests[0].GetIdempotencyKey() {
			t.Errorf("%s: got %v after %v, want a cancellation and a request with a new key", outcome, err, c.methods)
		}
		c.change = func(d *cretov1.ApprovalDetail) { d.Voided = true }
		if _, err := c.checker(t).Authorize(t.Context(), Call{Operation: "tool.Bash"}); err == nil || !strings.Contains(err.Error(), "keeps changing") {
			t.Errorf("%s: got %v, want an end to the renewals", outcome, err)
		}
	}
}

func TestOnlyRepeatOfAnnouncedCallWaits(t *testing.T) {
	c := &changedCluster{fakeCluster: fakeCluster{outcome: "pending"}, change: func(d *cretov1.ApprovalDetail) {
		d.ConsoleUrl, d.ShortUrl, d.Approval.Operation, d.Names = "https://long", "https://short", "tool.Bash", map[string]string{}
		for i, name := range []string{"bob", "ada\x1b", "eve", "dan", "cy"} {
			id := nhi.ID{byte(i + 1)}
			d.Approval.Eligible, d.Names[id.String()] = append(d.Approval.Eligible, id[:]), name
		}
	}}
	const want = "Approval request 7 (tool.Bash) waits for ada , bob, cy or 2 more.\nSee https://short"
	var waits []string
	checker, call := c.checker(t), Call{Operation: "tool.Bash", Wait: time.Minute, Announce: true, Waiting: func(s string) { waits = append(waits, s) }}
	if _, err := checker.Authorize(t.Context(), call); !IsPending(err) || Notice(err) != want || len(c.methods) != 1 {
		t.Fatalf("got %v with the notice %q after %v, want %q at once", err, Notice(err), c.methods, want)
	}
	if _, err := checker.Authorize(t.Context(), call); err != nil || !slices.Equal(waits, []string{want}) {
		t.Errorf("the repeat got %v and the notices %q, want one wait and a claim", err, waits)
	}
}
