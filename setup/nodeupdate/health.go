package nodeupdate

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"sync"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"github.com/creto-systems/creto/gateway"
	"github.com/creto-systems/creto/internal/ctxtime"
	"github.com/creto-systems/creto/ops/doctor"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	"github.com/creto-systems/creto/server/datadir"
)

const (
	statusTimeout = 10 * time.Second
	electionTime  = 10 * time.Second
	pollInterval  = 100 * time.Millisecond
)

// healthTimeout is how long a node that listens can take to become healthy. Tests lower it.
var healthTimeout = time.Minute

// state is what a node says about itself.
type state struct {
	status    *cretov1.StatusResponse
	configSum string
}

func (s state) hasLeader() bool { return s.status.GetLeaderId() != "" }

// self returns the leader's view of the node, or nil.
func (s state) self() *cretov1.Member {
	for _, m := range s.status.GetMembers() {
		if m.GetNodeId() == s.status.GetNodeId() {
			return m
		}
	}
	return nil
}

// alone reports whether no other node votes.
func (s state) alone() bool {
	return !slices.ContainsFunc(s.status.GetMembers(), func(m *cretov1.Member) bool { return m.GetVoter() && m != s.self() })
}

// dial connects to the node's admin socket.
func dial(c *datadir.Config) (*grpc.ClientConn, error) {
	socket := c.Path(strings.TrimPrefix(c.Listen.Admin, "unix:"))
	return grpc.NewClient("passthrough:///admin", grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithContextDialer(func(ctx context.Context, _ string) (net.Conn, error) {
			return new(net.Dialer).DialContext(ctx, "unix", socket)
		}))
}

func readState(ctx context.Context, c *datadir.Config) (state, error) {
	conn, err := dial(c)
	if err != nil {
		return state{}, err
	}
	defer conn.Close()
	ctx, cancel := context.WithTimeout(ctx, statusTimeout)
	defer cancel()
	var header metadata.MD
	st, err := cretov1.NewClusterServiceClient(conn).Status(ctx, &cretov1.StatusRequest{}, grpc.Header(&header))
	if err != nil {
		return state{}, fmt.Errorf("the node does not answer: %s", status.Convert(err).Message())
	}
	return state{st, strings.Join(header.Get(datadir.ConfigSumHeader), "")}, nil
}

// await returns the first state that passes check, or the last error after healthTimeout.
func await(ctx context.Context, c *datadir.Config, check func(state) error) (state, error) {
	for start := time.Now(); ; {
		now, err := readState(ctx, c)
		if err == nil {
			err = check(now)
		}
		if err == nil || time.Since(start) > healthTimeout || ctxtime.Sleep(ctx, pollInterval) != nil {
			return now, err
		}
	}
}

// settledState returns the node's state, but not from the middle of an election, in which a working
// cluster would look like one without a quorum. The state is empty if the node does not answer.
func settledState(ctx context.Context, c *datadir.Config) state {
	now, err := readState(ctx, c)
	for start := time.Now(); err == nil && !now.hasLeader() && time.Since(start) < electionTime; {
		_ = ctxtime.Sleep(ctx, pollInterval) // readState fails too
		now, err = readState(ctx, c)
	}
	return now
}

// awaitSpareVoter refuses a restart that would cost a working cluster its quorum.
func (u *update) awaitSpareVoter(ctx context.Context) error {
	if !u.before.self().GetVoter() || !u.before.hasLeader() || u.before.alone() {
		return nil
	}
	explain := sync.OnceFunc(func() { u.Log("Waiting for the other nodes to be healthy.") })
	_, err := await(ctx, u.old, func(now state) error {
		if self := now.self(); now.status.GetFailureTolerance() > 0 || self.GetKnown() && !self.GetHealthy() {
			return nil
		}
		explain()
		return errors.New("a restart would stop the cluster, because another node is down; start or replace that node first")
	})
	return err
}

// awaitHealthy waits until the node runs with the files in its directory, and is no worse than before.
func (u *update) awaitHealthy(ctx context.Context, c *datadir.Config) error {
	_, err := await(ctx, c, func(now state) error {
		switch {
		case now.configSum != c.FileSum():
			return fmt.Errorf("the node does not run with the settings in %s", u.Dir)
		case c == u.next && now.status.GetVersion() != u.Version:
			return fmt.Errorf("the service runs version %s, not %s; delete any creto.service in /etc/systemd/system", now.status.GetVersion(), u.Version)
		case !u.before.hasLeader(): // the other nodes may need this update too
			return nil
		case !now.self().GetHealthy():
			return errors.New("the node has not rejoined the cluster; " + seeLog)
		}
		for _, g := range now.status.GetGateways() {
			if !u.tolerates(g) {
				return fmt.Errorf("the node's %s gateway fails: %s", g.GetName(), g.GetError())
			}
		}
		return nil
	})
	return err
}

// tolerates reports whether a gateway works, or fails for a reason that the update has not caused.
func (u *update) tolerates(g *cretov1.GatewayStatus) bool {
	same := func(old *cretov1.GatewayStatus) bool {
		return old.GetName() == g.GetName() && old.GetError() == g.GetError()
	}
	return g.GetError() == "" || g.GetError() == doctor.NoTenant || strings.HasPrefix(g.GetError(), gateway.NoPriceBook) ||
		slices.ContainsFunc(u.before.status.GetGateways(), same)
}
