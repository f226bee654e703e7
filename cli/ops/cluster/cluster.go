package cluster

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/creto-systems/creto/cli/cmdenv"
	"github.com/creto-systems/creto/cli/exit"
	"github.com/creto-systems/creto/cli/signing"
	"github.com/creto-systems/creto/internal/boundedfile"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/registry"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	creto "github.com/creto-systems/creto/sdk/go"
	"github.com/creto-systems/creto/server"
	"github.com/creto-systems/creto/server/datadir"
)

type memberView struct {
	Node        string       `json:"node_id"`
	Addr        string       `json:"raft_addr"`
	Voter       bool         `json:"voter"`
	Leader      bool         `json:"leader"`
	LastContact float64      `json:"last_contact_seconds"`
	Known       bool         `json:"known"`
	Healthy     bool         `json:"healthy"`
	Lag         cmdenv.Count `json:"lag"`
	NeedsState  bool         `json:"needs_state"`
	Impairment  string       `json:"impairment,omitempty"`
}

func (m memberView) QuietID() string { return m.Node }

// String is a member in a table. How it is only the leader knows, and nodes that reach it.
func (m memberView) String() string {
	role := "voter"
	switch {
	case m.Leader:
		role = "voter, leads"
	case !m.Voter:
		role = "non-voting"
	}
	s := fmt.Sprintf("%s  %s  %s", m.Node, m.Addr, role)
	if m.Known && !m.Leader {
		switch {
		case m.NeedsState:
			s += ", too far behind for the Raft log: receiving a snapshot"
		case m.Healthy && m.Impairment != "":
			s += ", replicating"
		case m.Healthy:
			s += ", healthy"
		default:
			s += ", unreachable or lagging"
		}
		s += fmt.Sprintf(", %d entries behind", m.Lag)
	}
	if m.Impairment != "" {
		s += ", impaired: " + m.Impairment
	}
	if m.LastContact >= 0 {
		s += fmt.Sprintf(", last contact %v ago", time.Duration(m.LastContact*float64(time.Second)).Round(time.Millisecond))
	}
	return s
}

type auditView struct {
	From   cmdenv.Count `json:"from_epoch"`
	To     cmdenv.Count `json:"to_epoch"`
	Leaves cmdenv.Count `json:"leaves"`
	Bad    cmdenv.Count `json:"bad"`
}

// String is an audit in a table.
func (a auditView) String() string {
	if a.To == 0 {
		return "nothing yet"
	}
	return fmt.Sprintf("signatures of %s leaves in epochs %s to %s, %s of them bad", a.Leaves, a.From, a.To, a.Bad)
}

type witnessView struct {
	Name     string       `json:"name"`
	Size     cmdenv.Count `json:"size"`
	Failures uint32       `json:"failures"`
	Problem  string       `json:"problem,omitempty"`
}

// String is a witness in a table. Only the leader asks them.
func (w witnessView) String() string {
	s := fmt.Sprintf("%s  cosigned size %s", w.Name, w.Size)
	if w.Problem != "" {
		s += fmt.Sprintf(", failed %d times: %s", w.Failures, w.Problem)
	}
	return s
}

// transferView is how far a node is with taking over the state of another.
type transferView struct {
	From     string       `json:"from"`
	Index    cmdenv.Count `json:"raft_index"`
	Done     cmdenv.Count `json:"done_bytes"`
	Total    cmdenv.Count `json:"total_bytes"`
	Received cmdenv.Count `json:"received_bytes"`
}

func (t transferView) String() string {
	part := 100.0
	if t.Total > 0 {
		part = 100 * float64(t.Done) / float64(t.Total)
	}
	return fmt.Sprintf("%.0f%% of %d MiB, as of entry %d, from %s", part, uint64(t.Total)>>20, uint64(t.Index), t.From)
}

type statusView struct {
	Problems       problems         `json:"problems"`
	Cluster        string           `json:"cluster"`
	LedgerID       string           `json:"ledger_id"`
	Node           string           `json:"node_id"`
	Role           string           `json:"role"`
	Leader         string           `json:"leader_id"`
	Term           cmdenv.Count     `json:"term"`
	CommitIndex    cmdenv.Count     `json:"commit_index"`
	AppliedIndex   cmdenv.Count     `json:"applied_index"`
	Epoch          cmdenv.Count     `json:"epoch"`
	PublishedEpoch cmdenv.Count     `json:"published_epoch"`
	StateHash      string           `json:"state_hash"`
	Time           cmdenv.Instant   `json:"time"`
	TimeQuality    string           `json:"time_quality"`
	TimeStatus     *timeStatusView  `json:"time_status,omitempty"`
	Tolerates      uint32           `json:"failure_tolerance"`
	Version        string           `json:"version"`
	ActiveLevel    uint32           `json:"active_level"`
	Supported      uint32           `json:"supported_level"`
	Tenants        uint32           `json:"tenants"`
	CertExpires    cmdenv.Instant   `json:"certificate_expires"`
	CertIssued     cmdenv.Instant   `json:"certificate_issued" table:"-"`
	CAExpires      cmdenv.Instant   `json:"ca_expires"`
	APICertExpires cmdenv.Instant   `json:"api_certificate_expires"`
	Test           bool             `json:"test"`
	Members        []memberView     `json:"members"`
	Read           *cmdenv.ReadView `json:"read,omitempty" table:"-"`

	WitnessedEpoch cmdenv.Count  `json:"witnessed_epoch,omitempty"`
	Witnesses      []witnessView `json:"witnesses,omitempty"`

	FirstIndex cmdenv.Count  `json:"first_index"`
	DiskFree   size          `json:"disk_free_bytes"`
	Transfer   *transferView `json:"transfer,omitempty"`
	Unproven   bool          `json:"unproven"`
	Draining   bool          `json:"draining"`
	HeldStates uint32        `json:"held_states"`
	Audit      auditView     `json:"audit"`
}

func (s statusView) QuietID() string { return s.Leader }

// NewClusterCmd returns the `creto cluster` command.
func NewClusterCmd(env *cmdenv.Env) *cobra.Command {
	return cmdenv.Group("cluster", "Manage nodes, membership and leadership",
		`These commands require an admin certificate (--cert and --key). Membership changes also require an
admin key (--as or CRETO_ADMIN) and are recorded in the system log before they take effect.

To add a node, run creto cluster token, creto cluster join (on the new machine), creto cluster
add, creto server (on the new machine) and creto cluster promote.`,
		newClusterStatusCmd(env), newClusterTokenCmd(env), newClusterJoinCmd(env),
		newClusterMemberCmd(env, "add NODE ADDR", ledger.MemberAdd, "Add a non-voting member",
			"  creto cluster add NODE 10.0.0.4:7400"),
		newClusterMemberCmd(env, "promote NODE", ledger.MemberPromote, "Promote a member to a voter", "  creto cluster promote NODE"),
		newClusterMemberCmd(env, "remove NODE", ledger.MemberRemove, "Remove a member and revoke its identity", "  creto cluster remove NODE"),
		newClusterTransferCmd(env), newClusterDrainCmd(env), newClusterRenewCmd(env), newClusterFinalizeCmd(env), newClusterBackupCmd(env), newClusterUntaintCmd(env),
		newClusterCACmd(env), newLogKeyCmd(env), newUpdateNodeCmd(env), newCheckBucketCmd(env))
}

// leaderCall is call with a connection to the leader: what changes the cluster itself is not forwarded, and not repeated.
func leaderCall(ctx context.Context, env *cmdenv.Env, fn func(ctx context.Context, c *creto.Client) error) error {
	addrs := env.Settings.Addrs
	defer func() { env.Settings.Addrs = addrs }()
	for _, addr := range addrs {
		env.Settings.Addrs = []string{addr}
		var leads bool
		err := env.Call(ctx, func(ctx context.Context, c *creto.Client) error {
			ctx, cancel := context.WithTimeout(ctx, 2*time.Second)
			defer cancel()
			r, err := cretov1.NewClusterServiceClient(c).Status(ctx, &cretov1.StatusRequest{})
			leads = err == nil && r.GetLeaderId() != "" && r.GetLeaderId() == r.GetNodeId()
			return err
		})
		if err != nil && !creto.Unavailable(err) {
			return err
		}
		if leads {
			return env.Call(ctx, fn)
		}
	}
	env.Settings.Addrs = addrs
	return env.Call(ctx, fn)
}

func newClusterStatusCmd(env *cmdenv.Env) *cobra.Command {
	return &cobra.Command{
		Use: "status", Short: "Show cluster status", Args: cmdenv.NoArgs,
		Long: `Show the cluster's status as one node sees it. Each problem names a runbook in docs/runbooks.

time_quality describes the latest timestamp:

  GOOD     certified by a majority of the voters' clocks
  CARRIED  the current leader has no time certificate yet
  SINGLE   the cluster has fewer than three voters
  STALE    the last certificate is too old; votes and claims are refused until it is renewed
  TAINTED  an external time authority disagrees (see creto cluster untaint)

time_status shows whether each clock agrees or is outvoted, unsure (possibly off by more than 125
ms; see time.max_error in node.yaml), stepped (adjusted in the last minute), silent or refused.`,
		Example: "  creto cluster status\n  creto cluster status --addr 10.0.0.2:7401 -o json",
		RunE: func(c *cobra.Command, _ []string) error {
			return env.Call(c.Context(), func(ctx context.Context, cl *creto.Client) error {
				r, err := cretov1.NewClusterServiceClient(cl).Status(ctx, &cretov1.StatusRequest{})
				if err != nil {
					return err
				}
				v := statusViewOf(r)
				v.Problems = findProblems(v, time.Now())
				return env.PrintObject(*v)
			})
		},
	}
}

// statusViewOf converts a status. It leaves Problems empty.
func statusViewOf(r *cretov1.StatusResponse) *statusView {
	v := &statusView{
		Cluster: r.GetCluster(), LedgerID: cmdenv.HexOf(r.GetLedgerId()), Node: r.GetNodeId(), Role: r.GetRole(), Leader: r.GetLeaderId(),
		Term: cmdenv.Count(r.GetTerm()), CommitIndex: cmdenv.Count(r.GetCommitIndex()), AppliedIndex: cmdenv.Count(r.GetAppliedIndex()), Epoch: cmdenv.Count(r.GetEpoch()),
		PublishedEpoch: cmdenv.Count(r.GetPublishedEpoch()), StateHash: cmdenv.HexOf(r.GetStateHash()), Time: cmdenv.InstantNs(r.GetTimeNs()),
		TimeQuality: r.GetTimeQuality(), TimeStatus: timeStatusOf(r.GetTime()), Tolerates: r.GetFailureTolerance(), Version: r.GetVersion(), ActiveLevel: r.GetActiveLevel(), Supported: r.GetSupportedLevel(),
		Tenants: r.GetTenants(), CertExpires: cmdenv.InstantNs(r.GetCertificateExpiresNs()), Test: r.GetTest(), Read: cmdenv.ReadOf(r.GetRead()),
	}
	for _, m := range r.GetMembers() {
		v.Members = append(v.Members, memberView{
			Node: m.GetNodeId(), Addr: m.GetRaftAddr(), Voter: m.GetVoter(), Leader: m.GetLeader(), LastContact: m.GetLastContactSeconds(),
			Known: m.GetKnown(), Healthy: m.GetHealthy(), Lag: cmdenv.Count(m.GetLag()), NeedsState: m.GetNeedsState(),
			Impairment: m.GetImpairment(),
		})
	}
	v.FirstIndex, v.DiskFree, v.Unproven = cmdenv.Count(r.GetFirstIndex()), size(r.GetDiskFreeBytes()), r.GetUnproven()
	v.CertIssued, v.CAExpires = cmdenv.InstantNs(r.GetCertificateIssuedNs()), cmdenv.InstantNs(r.GetCaExpiresNs())
	v.APICertExpires = cmdenv.InstantNs(r.GetApiCertificateExpiresNs())
	v.Draining, v.HeldStates = r.GetDraining(), r.GetHeldStates()
	if t := r.GetTransfer(); t != nil {
		v.Transfer = &transferView{t.GetFrom(), cmdenv.Count(t.GetRaftIndex()), cmdenv.Count(t.GetDoneBytes()), cmdenv.Count(t.GetTotalBytes()), cmdenv.Count(t.GetReceivedBytes())}
	}
	v.WitnessedEpoch = cmdenv.Count(r.GetWitnessedEpoch())
	au := r.GetAudit()
	v.Audit = auditView{cmdenv.Count(au.GetFromEpoch()), cmdenv.Count(au.GetToEpoch()), cmdenv.Count(au.GetLeaves()), cmdenv.Count(au.GetBad())}
	for _, w := range r.GetWitnesses() {
		v.Witnesses = append(v.Witnesses, witnessView{w.GetName(), cmdenv.Count(w.GetSize()), w.GetFailures(), w.GetProblem()})
	}
	return v
}

type joinToken struct {
	Token   string         `json:"token"`
	Role    string         `json:"role"`
	Expires cmdenv.Instant `json:"expires"`
	Index   cmdenv.Count   `json:"index"`
}

func (j joinToken) QuietID() string { return j.Token }

func parseRole(name string) (registry.Role, error) {
	switch name {
	case "voter":
		return registry.RoleVoter, nil
	case "sandbox":
		return registry.RoleSandbox, nil
	}
	return 0, exit.UsageError(fmt.Errorf("--role %q is not voter or sandbox", name))
}

func newClusterTokenCmd(env *cmdenv.Env) *cobra.Command {
	var name string
	var ttl time.Duration
	c := &cobra.Command{
		Use: "token", Short: "Create a join token",
		Long: `Create a single-use token that lets one node join. It is shown only once; the system log stores
its SHA-256 hash.

Requires an admin key (--as or CRETO_ADMIN).`,
		Example: "  creto cluster token --role voter --ttl 1h -q > token\n  creto cluster token --role sandbox",
		Args:    cmdenv.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			role, err := parseRole(name)
			if err != nil {
				return err
			}
			token, digest, err := server.NewJoinToken(rand.Reader)
			if err != nil {
				return err
			}
			return signing.Act(c.Context(), env, signing.ByAdmin, func(ctx context.Context, w *signing.Actor) error {
				st, err := cretov1.NewClusterServiceClient(w.Client).Status(ctx, &cretov1.StatusRequest{})
				if err != nil {
					return err
				}
				expires := time.Unix(0, st.GetTimeNs()).Add(ttl) // consensus time decides
				if now := time.Now(); now.After(time.Unix(0, st.GetTimeNs())) && !st.GetTest() {
					expires = now.Add(ttl)
				}
				body, err := (&ledger.JoinTokenBody{Token: digest, Role: role, Expires: expires.UnixNano()}).Encode()
				if err != nil {
					return exit.UsageError(err)
				}
				r, err := w.Do(ctx, ledger.KindJoinTokenAdd, body)
				if err != nil {
					return err
				}
				return env.PrintObject(joinToken{token, name, cmdenv.InstantNs(expires.UnixNano()), cmdenv.Count(r.Index)})
			})
		},
	}
	c.Flags().StringVar(&name, "role", "voter", "node role: voter or sandbox")
	c.Flags().DurationVar(&ttl, "ttl", time.Hour, "token lifetime")
	return c
}

type joinView struct {
	Node     string `json:"node_id"`
	Role     string `json:"role"`
	Dir      string `json:"dir"`
	LedgerID string `json:"ledger_id"`
}

func (j joinView) QuietID() string { return j.Node }

func newClusterJoinCmd(env *cmdenv.Env) *cobra.Command {
	var suite nhi.Suite
	var o struct {
		role, dir, joinToken string
		cfg                  datadir.Config
	}
	c := &cobra.Command{
		Use: "join", Short: "Set up a new node with a join token",
		Long: `Redeem a join token at the node that has the cluster's certificate authority (--addr), and create
the new node's directory. Copy the cluster's CA bundle to this machine first and pass it with
--ca.

With --spiffe-endpoint, the node gets its certificate from that Workload API. Register
spiffe://TRUST-DOMAIN/system/node/ID there, using the ID that this command prints.

If the command is interrupted, run it again. It reuses the keys saved in --dir.`,
		Example: `  creto cluster join --addr 10.0.0.1:7401 --ca ca.pem --join-token-file token --dir /var/lib/creto \
      --listen-peer 10.0.0.4:7400 --listen-grpc 10.0.0.4:7401
  creto cluster join --role sandbox --addr 10.0.0.1:7401 --ca ca.pem --join-token-file token --dir /var/lib/creto-sandbox`,
		Args: cmdenv.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			s := &env.Settings
			switch {
			case o.dir == "":
				return exit.UsageError(errors.New("no directory"), "pass --dir with an empty directory")
			case o.joinToken == "":
				return exit.UsageError(errors.New("no join token"), "pass --join-token-file; create a token with `creto cluster token`")
			case len(s.Addrs) == 0:
				return exit.UsageError(errors.New("no address"), "pass --addr HOST:PORT of the node that has the CA")
			case s.CA == "":
				return exit.UsageError(errors.New("no trust bundle"), "pass --ca FILE")
			}
			token, err := env.ReadText(o.joinToken, 4096)
			if err != nil {
				return exit.LocalError(fmt.Errorf("read join token: %w", err))
			}
			bundle, err := boundedfile.Read(s.CA, cmdenv.MaxConfig)
			if err != nil {
				return exit.LocalError(fmt.Errorf("read trust bundle: %w", err))
			}
			ctx, cancel := context.WithTimeout(c.Context(), s.Timeout)
			defer cancel()
			r, err := server.JoinCluster(ctx, server.JoinConfig{
				Addr: s.Addrs[0], Token: strings.TrimSpace(string(token)), Bundle: bundle, Role: o.role, Dir: o.dir, Node: o.cfg, Suite: suite,
			})
			if _, ok := errors.AsType[*server.PendingJoinError](err); ok {
				f := cmdenv.Explain(err)
				f.Hints = append(f.Hints, "run the same command again before the token expires; the node's keys are kept in "+o.dir)
				return f
			}
			if err != nil {
				return err
			}
			if err := env.PrintObject(joinView{r.NodeID.String(), r.Role, r.Dir, cmdenv.HexOf(r.LedgerID[:])}); err != nil {
				return err
			}
			if r.Role == "voter" {
				env.Infof("next: an admin runs `creto cluster add %s %s`, then start `creto server --dir %s`, then `creto cluster promote %s`",
					r.NodeID, o.cfg.Listen.Peer, r.Dir, r.NodeID)
			} else {
				env.Infof("next: creto sandbox-node --dir %s --tenant TENANT", r.Dir)
			}
			return nil
		},
	}
	f := c.Flags()
	f.StringVar(&o.role, "role", "voter", "node role: voter or sandbox")
	f.StringVar(&o.dir, "dir", "", "the new node's directory; must be empty")
	f.StringVar(&o.joinToken, "join-token-file", "", `file with the join token; "-" is stdin`)
	f.StringVar(&o.cfg.Listen.Peer, "listen-peer", "", "address for Raft between nodes (voters)")
	f.StringVar(&o.cfg.Listen.GRPC, "listen-grpc", "", "address for the API (voters)")
	f.StringVar(&o.cfg.SPIFFE.EndpointSocket, "spiffe-endpoint", "", "SPIFFE Workload API that gives the node its certificate, unix:///PATH (voters)")
	f.StringVar(&o.cfg.Listen.Read, "listen-read", "", "address for tiles and checkpoints")
	f.StringVar(&o.cfg.Listen.Metrics, "listen-metrics", "", "address for metrics")
	f.StringVar(&o.cfg.Advertise.Peer, "advertise-peer", "", "Raft address advertised to other nodes")
	f.StringVar(&o.cfg.Advertise.GRPC, "advertise-grpc", "", "API address advertised to clients")
	f.BoolVar(&o.cfg.PlainRead, "plain-read", false, "plain HTTP for tiles, on loopback only")
	f.BoolVar(&o.cfg.PlainMetrics, "plain-metrics", false, "plain HTTP for metrics, on loopback only")
	cmdenv.SuiteFlag(c, &suite)
	return c
}

type memberChange struct {
	Node      string       `json:"node_id"`
	Index     cmdenv.Count `json:"index"`
	RaftIndex cmdenv.Count `json:"raft_index"`
}

func (m memberChange) QuietID() string { return m.Node }

func newClusterMemberCmd(env *cmdenv.Env, use string, op ledger.MemberOp, short, example string) *cobra.Command {
	var keep, force bool
	names := strings.Fields(use)[1:]
	c := &cobra.Command{
		Use: use, Short: short, Example: example, Args: cmdenv.ExactArgs(names...),
		Long: short + ".\n\nRequires an admin key (--as or CRETO_ADMIN). The change is recorded in the system log before\nit takes effect.",
		RunE: func(c *cobra.Command, args []string) error {
			id, err := cmdenv.ParseID("node", args[0])
			if err != nil {
				return err
			}
			b := &ledger.MemberBody{Op: op, Node: id}
			if op == ledger.MemberAdd {
				b.Address = args[1]
			}
			body, err := b.Encode()
			if err != nil {
				return exit.UsageError(err)
			}
			k, signer, err := signing.Signer(c.Context(), env, signing.ByAdmin)
			if err != nil {
				return err
			}
			return leaderCall(c.Context(), env, func(ctx context.Context, cl *creto.Client) error {
				w, err := signing.ActAs(ctx, env, cl, k, signer)
				if err != nil {
					return err
				}
				s, err := w.Sign(ledger.KindMember, body)
				if err != nil {
					return err
				}
				r, err := cretov1.NewClusterServiceClient(w.Client).ChangeMember(ctx, &cretov1.ChangeMemberRequest{Envelope: s.Message(), Force: force})
				if err != nil {
					return err
				}
				res, err := creto.ResultOf(r.GetResult(), "")
				if err != nil {
					return fmt.Errorf("invalid response: %w", err)
				}
				if err := res.Err(); err != nil {
					return err
				}
				if op == ledger.MemberRemove && !keep {
					if err := revokeNode(ctx, w, id); err != nil {
						return fmt.Errorf("node %s was removed, but its identity was not revoked: %w", id, err)
					}
				}
				return env.PrintObject(memberChange{id.String(), cmdenv.Count(res.Index), cmdenv.Count(r.GetRaftIndex())})
			})
		},
	}
	if op == ledger.MemberRemove {
		c.Flags().BoolVar(&keep, "keep-identity", false, "keep the node's identity so that it can rejoin")
		c.Flags().BoolVar(&force, "force", false, "proceed even if too few voters would remain or respond")
	}
	return c
}

func revokeNode(ctx context.Context, w *signing.Actor, id nhi.ID) error {
	body, err := (&ledger.NodeRemoveBody{ID: id}).Encode()
	if err != nil {
		return err
	}
	_, err = w.Do(ctx, ledger.KindNodeRemove, body)
	return err
}

type leaderView struct {
	Leader string `json:"leader_id"`
}

func (l leaderView) QuietID() string { return l.Leader }

func newClusterTransferCmd(env *cmdenv.Env) *cobra.Command {
	return &cobra.Command{
		Use: "transfer", Short: "Transfer leadership to another voter", Args: cmdenv.NoArgs,
		Long: `Transfer leadership to the most up-to-date voter, for example before stopping the leader.

Voters with a nearly full disk are skipped. So are voters with a slow disk, unless the leader's own
disk is slow or nearly full. If no voter is left, the command fails and the leader stays.`,
		Example: "  creto cluster transfer",
		RunE: func(c *cobra.Command, _ []string) error {
			return leaderCall(c.Context(), env, func(ctx context.Context, cl *creto.Client) error {
				r, err := cretov1.NewClusterServiceClient(cl).TransferLeadership(ctx, &cretov1.TransferLeadershipRequest{})
				if err != nil {
					return err
				}
				return env.PrintObject(leaderView{r.GetLeaderId()})
			})
		},
	}
}
