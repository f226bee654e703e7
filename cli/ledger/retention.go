package ledger

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/creto-systems/creto/cli/cmdenv"
	"github.com/creto-systems/creto/cli/exit"
	"github.com/creto-systems/creto/cli/signing"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/nhi/canon"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	creto "github.com/creto-systems/creto/sdk/go"
)

type retentionClassView struct {
	Class  string         `json:"class"`
	Days   cmdenv.Count   `json:"days"` // 0 = for ever
	Floor  cmdenv.Count   `json:"floor_days"`
	Pruned cmdenv.Count   `json:"pruned"`
	Point  cmdenv.Count   `json:"point_index"`
	Before cmdenv.Instant `json:"before"`
	Open   uint32         `json:"open"`
}

// String is a class in a table.
func (r retentionClassView) String() string {
	kept := "kept forever"
	if r.Days > 0 {
		kept = fmt.Sprintf("kept %s days", r.Days)
	}
	if r.Class == ledger.RetainArguments.String() {
		return fmt.Sprintf("%s: %s, erased from %s allowed calls", r.Class, kept, r.Pruned)
	}
	s := fmt.Sprintf("%s: %s (at least %s), %s leaves pruned", r.Class, kept, r.Floor, r.Pruned)
	if r.Open > 0 {
		s += fmt.Sprintf(", %d kept for open leases, requests or claims", r.Open)
	}
	return s
}

// billingHoldView says why customers' events of a class are kept beyond its period.
type billingHoldView struct {
	Class  string         `json:"class"`
	Since  cmdenv.Instant `json:"since"`
	Reason string         `json:"reason"`
}

func (h billingHoldView) String() string {
	return fmt.Sprintf("%s since %s: %s", h.Class, time.Time(h.Since).Format(time.DateOnly), h.Reason)
}

type retentionView struct {
	Classes   []retentionClassView `json:"classes"`
	Holds     []holdView           `json:"holds"`
	Billing   []billingHoldView    `json:"kept_for_billing,omitempty"`
	WholeFrom cmdenv.Count         `json:"whole_from_index"`
	PrunedBy  cmdenv.Count         `json:"pruned_by_index"`
	Closed    bool                 `json:"closed"`
	LogDays   cmdenv.Count         `json:"log_days"`
	Backups   cmdenv.Count         `json:"backup_days"`
	Archive   *archiveView         `json:"archive,omitempty"`
	Read      *cmdenv.ReadView     `json:"read,omitempty" table:"-"`
}

func (r retentionView) QuietID() string { return r.WholeFrom.String() }

// NewRetentionCmd returns the `creto retention` command.
func NewRetentionCmd(env *cmdenv.Env) *cobra.Command {
	return cmdenv.Group("retention", "Manage retention periods and legal holds",
		`The tenant's authority sets a retention period for each class of events: usage (usage and leases),
approvals (requests, votes, claims and reports) and activity (sandboxes, attestations and
messages). Admins set the minimum periods. A class without a period is kept forever, as are
identities, delegations, policies, limits and administrative events.

Expired leaves are pruned automatically, and the log records the pruning. Their hashes remain, so
other proofs still verify. Leaves under a legal hold, or of an open lease, request or claim, are
not pruned. Neither are the events of recurring meters, or usage that an invoice can still need.

The class arguments erases only the arguments of tool calls that needed no approval. Their leaves
stay until approvals expires.`,
		newRetentionShowCmd(env), newRetentionSetCmd(env), newRetentionTermsCmd(env), newRetentionHoldCmd(env), newRetentionReleaseCmd(env))
}

func newRetentionShowCmd(env *cmdenv.Env) *cobra.Command {
	return &cobra.Command{
		Use: "show", Short: "Show retention periods, pruning progress and legal holds", Args: cmdenv.NoArgs,
		Example: "  creto retention show\n  creto retention show -o json",
		RunE: func(c *cobra.Command, _ []string) error {
			return env.TenantCall(c.Context(), func(ctx context.Context, cl *creto.Client, tenant []byte) error {
				r, err := cretov1.NewRetentionServiceClient(cl).GetRetention(ctx, &cretov1.GetRetentionRequest{Tenant: tenant})
				if err != nil {
					return err
				}
				v := retentionView{
					WholeFrom: cmdenv.Count(r.GetWholeFromIndex()), PrunedBy: cmdenv.Count(r.GetPrunedByIndex()), Closed: r.GetClosed(), LogDays: cmdenv.Count(r.GetLogDays()),
					Backups: cmdenv.Count(r.GetBackupDays()), Read: cmdenv.ReadOf(r.GetRead()), Classes: []retentionClassView{}, Holds: []holdView{},
					Archive: archiveViewOf(r.GetArchive()),
				}
				for _, k := range r.GetClasses() {
					v.Classes = append(v.Classes, retentionClassView{
						Class: k.GetName(), Days: cmdenv.Count(k.GetDays()), Floor: cmdenv.Count(k.GetFloorDays()), Pruned: cmdenv.Count(k.GetPruned()),
						Point: cmdenv.Count(k.GetPointIndex()), Before: cmdenv.InstantNs(k.GetBeforeNs()), Open: k.GetOpen(),
					})
					if k.GetBillingReason() != "" {
						v.Billing = append(v.Billing, billingHoldView{k.GetName(), cmdenv.InstantNs(k.GetBillingSinceNs()), k.GetBillingReason()})
					}
				}
				for _, h := range r.GetHolds() {
					v.Holds = append(v.Holds, readHold(ctx, env, cl, tenant, h))
				}
				return env.PrintObject(v)
			})
		},
	}
}

// parseClasses reads CLASS=DAYS. The days of CLASS=forever are 0.
func parseClasses(args []string) ([]ledger.ClassDays, error) {
	out := []ledger.ClassDays{}
	for _, arg := range args {
		name, days, ok := strings.Cut(arg, "=")
		class, known := ledger.ParseRetentionClass(name)
		n, err := strconv.ParseUint(days, 10, 32)
		validDays := err == nil && n > 0 && n <= ledger.MaxRetentionDays
		if !ok || !known || !validDays && days != "forever" {
			return nil, exit.UsageError(fmt.Errorf("%q is not CLASS=DAYS", arg), "classes are usage, approvals, activity and arguments")
		}
		if slices.ContainsFunc(out, func(c ledger.ClassDays) bool { return c.Class == class }) {
			return nil, exit.UsageError(fmt.Errorf("class %s is listed twice", class))
		}
		out = append(out, ledger.ClassDays{Class: class, Days: n})
	}
	return out, nil
}

// keepClasses returns the given classes and the stored ones that they omit, in order and without those
// that have 0 days.
func keepClasses(given []ledger.ClassDays, stored []*cretov1.RetentionClass, days func(*cretov1.RetentionClass) uint64) []ledger.ClassDays {
	for _, k := range stored {
		if class, _ := ledger.ParseRetentionClass(k.GetName()); !slices.ContainsFunc(given, func(c ledger.ClassDays) bool { return c.Class == class }) {
			given = append(given, ledger.ClassDays{Class: class, Days: days(k)})
		}
	}
	slices.SortFunc(given, func(a, b ledger.ClassDays) int { return cmp.Compare(a.Class, b.Class) })
	return slices.DeleteFunc(given, func(c ledger.ClassDays) bool { return c.Days == 0 })
}

func readRetention(ctx context.Context, w *signing.Actor) (*cretov1.GetRetentionResponse, error) {
	tenant := w.Tenant()
	r, err := cretov1.NewRetentionServiceClient(w.Client).GetRetention(ctx, &cretov1.GetRetentionRequest{Tenant: tenant[:]})
	if err != nil {
		return nil, fmt.Errorf("read the current periods: %w", err)
	}
	return r, nil
}

func newRetentionSetCmd(env *cmdenv.Env) *cobra.Command {
	var forever bool
	c := &cobra.Command{
		Use: "set CLASS=DAYS...", Short: "Set the tenant's retention periods",
		Long: `Set the retention periods of the given classes. CLASS=forever removes a period, and --forever removes
all. Requires the tenant's authority key (--as), or an admin's login under the rule of two admins.`,
		Example: "  creto retention set usage=400 approvals=3650 arguments=30 --as acme/authority.key\n  creto retention set usage=forever",
		Args:    cobra.ArbitraryArgs,
		RunE: func(c *cobra.Command, args []string) error {
			if forever != (len(args) == 0) {
				return exit.UsageError(fmt.Errorf("pass either CLASS=DAYS arguments or --forever"), "for example, usage=400")
			}
			classes, err := parseClasses(args)
			if err != nil {
				return err
			}
			return signing.DoBody(c.Context(), env, signing.ByAuthority, ledger.KindRetentionSet, func(w *signing.Actor) (interface{ Encode() ([]byte, error) }, error) {
				if forever {
					return &ledger.RetentionBody{Classes: classes}, nil
				}
				stored, err := readRetention(c.Context(), w)
				return &ledger.RetentionBody{Classes: keepClasses(classes, stored.GetClasses(), (*cretov1.RetentionClass).GetDays)}, err
			})
		},
	}
	c.Flags().BoolVar(&forever, "forever", false, "keep everything")
	return c
}

func newRetentionTermsCmd(env *cmdenv.Env) *cobra.Command {
	var log, backup uint64
	c := &cobra.Command{
		Use: "terms [CLASS=DAYS...]", Short: "Set cluster-wide retention minimums and backup lifetimes",
		Long: `Set the minimum retention in days for all tenants (defaults: usage 90, approvals 365, activity
90), and how long Raft logs and backups are kept. The last two determine when an erasure is
complete. Nodes enforce --log-days; the operator must delete backups within --backup-days. Settings
that you omit stay as they are.

Requires an admin key (--as or CRETO_ADMIN).`,
		Example: "  creto retention terms usage=180 --log-days 7 --backup-days 35 --as admin/admin.key",
		Args:    cobra.ArbitraryArgs,
		RunE: func(c *cobra.Command, args []string) error {
			if len(args) == 0 && log == 0 && backup == 0 {
				return exit.UsageError(fmt.Errorf("nothing to change"), "pass CLASS=DAYS, --log-days or --backup-days")
			}
			floors, err := parseClasses(args)
			if err != nil {
				return err
			}
			if slices.ContainsFunc(floors, func(c ledger.ClassDays) bool { return c.Class == ledger.RetainArguments }) {
				return exit.UsageError(fmt.Errorf("class %s has no minimum", ledger.RetainArguments), "a tenant can erase arguments at any time; only a legal hold prevents that")
			}
			if slices.ContainsFunc(floors, func(c ledger.ClassDays) bool { return c.Days == 0 }) {
				return exit.UsageError(fmt.Errorf("a minimum must be a number of days, not forever"))
			}
			return signing.DoBody(c.Context(), env, signing.ByAdmin, ledger.KindRetentionTerms, func(w *signing.Actor) (interface{ Encode() ([]byte, error) }, error) {
				stored, err := readRetention(c.Context(), w)
				b := &ledger.TermsBody{Floors: keepClasses(floors, stored.GetClasses(), (*cretov1.RetentionClass).GetFloorDays)}
				b.LogDays, b.BackupDays = stored.GetLogDays(), stored.GetBackupDays()
				if c.Flags().Changed("log-days") {
					b.LogDays = log
				}
				if c.Flags().Changed("backup-days") {
					b.BackupDays = backup
				}
				return b, err
			})
		},
	}
	c.Flags().Uint64Var(&log, "log-days", 0, "days after which nodes delete a full Raft log segment")
	c.Flags().Uint64Var(&backup, "backup-days", 0, "maximum days that a backup is kept with its keyring")
	return c
}

type heldView struct {
	Hold  string       `json:"hold_id"`
	Index cmdenv.Count `json:"index"`
}

func (h heldView) QuietID() string { return h.Hold }

func newRetentionHoldCmd(env *cmdenv.Env) *cobra.Command {
	var reason string
	c := &cobra.Command{
		Use: "hold", Short: "Place a legal hold on a tenant",
		Long: `Block all pruning and erasure for the tenant until the hold is released. Requires the tenant's
authority key (--as), or an admin key and --tenant. The authority cannot release an admin's hold.
Under the rule of two admins, one tenant admin can place a hold with their login.

The reason is recorded permanently. Use a case reference, not personal data.`,
		Example: "  creto retention hold --reason 'case 17' --as acme/authority.key\n  creto retention hold --tenant TENANT --reason 'order 4' --as admin/admin.key",
		Args:    cmdenv.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			if reason == "" {
				return exit.UsageError(fmt.Errorf("--reason is required"), "for example, --reason 'case 17'")
			}
			id, err := cmdenv.NewID()
			if err != nil {
				return err
			}
			return signing.Act(c.Context(), env, signing.ByAuthority, func(ctx context.Context, w *signing.Actor) error {
				b := &ledger.HoldBody{ID: id, Reason: reason}
				if err := holdTenant(env, w, b); err != nil {
					return err
				}
				raw, err := b.Encode()
				if err != nil {
					return exit.UsageError(err)
				}
				r, err := w.Do(ctx, ledger.KindHoldSet, raw)
				if err != nil {
					return err
				}
				return env.PrintObject(heldView{id.String(), cmdenv.Count(r.Index)})
			})
		},
	}
	c.Flags().StringVar(&reason, "reason", "", "reason, up to 64 characters; recorded permanently")
	return c
}

// holdTenant names the tenant in what an admin signs: its own log is the system's.
func holdTenant(env *cmdenv.Env, w *signing.Actor, b *ledger.HoldBody) error {
	if !w.Tenant().IsZero() {
		return nil
	}
	if env.Settings.Tenant.IsZero() {
		_, err := env.Tenant()
		return err
	}
	b.Tenant = env.Settings.Tenant
	return nil
}

func newRetentionReleaseCmd(env *cmdenv.Env) *cobra.Command {
	return &cobra.Command{
		Use: "release HOLD", Short: "Release a legal hold",
		Long: `Release a legal hold. Sign (--as) as the party that placed it: the tenant's authority or an admin.
Under the rule of two admins, a tenant admin's login replaces the authority's key, and two admins confirm.`,
		Example: "  creto retention release HOLD --as acme/authority.key",
		Args:    cmdenv.ExactArgs("HOLD"),
		RunE: func(c *cobra.Command, args []string) error {
			id, err := cmdenv.ParseID("hold", args[0])
			if err != nil {
				return err
			}
			return signing.DoBody(c.Context(), env, signing.ByAuthority, ledger.KindHoldRelease, func(w *signing.Actor) (interface{ Encode() ([]byte, error) }, error) {
				b := &ledger.HoldBody{ID: id}
				return b, holdTenant(env, w, b)
			})
		},
	}
}

type erasingView struct {
	Index      cmdenv.Count   `json:"index"`
	CompleteBy cmdenv.Instant `json:"complete_by"`
}

func (e erasingView) QuietID() string { return e.Index.String() }

type erasureView struct {
	Index      cmdenv.Count     `json:"index"`
	Kind       string           `json:"kind"`
	Subject    string           `json:"subject"`
	Time       cmdenv.Instant   `json:"time"`
	Leaves     cmdenv.Count     `json:"leaves"`
	State      string           `json:"state"`
	Held       bool             `json:"held" table:"-"`
	Overdue    bool             `json:"overdue" table:"-"`
	CompleteBy cmdenv.Instant   `json:"complete_by"`
	Read       *cmdenv.ReadView `json:"read,omitempty" table:"-"`
}

func (e erasureView) QuietID() string { return e.Index.String() }

func erasureOf(e *cretov1.Erasure, read *cretov1.ReadInfo) erasureView {
	v := erasureView{
		Index: cmdenv.Count(e.GetIndex()), Kind: e.GetKind(), Time: cmdenv.InstantNs(e.GetTimeNs()), Leaves: cmdenv.Count(e.GetLeaves()), CompleteBy: cmdenv.InstantNs(e.GetCompleteByNs()),
		Held: e.GetHeld(),
	}
	if len(e.GetSubject()) > 0 {
		v.Subject = cmdenv.IDOf(e.GetSubject())
	}
	switch {
	case e.GetHeld():
		v.State = "held: a legal hold keeps it from going on"
	case !e.GetDone():
		v.State = "going through the log"
	case !e.GetPurged():
		v.State = "out of the state, still in this node's files"
	case !e.GetLogClear():
		v.State = "out of this node's files, still in its Raft log"
	default:
		v.State = "out of this node's files and its Raft log"
	}
	isComplete := e.GetDone() && e.GetPurged() && e.GetLogClear()
	isDue := e.GetCompleteByNs() != 0 && e.GetCompleteByNs() < max(read.GetTimeNs(), time.Now().UnixNano())
	if v.Overdue = isDue && !isComplete; v.Overdue {
		v.State = "overdue: " + v.State
	}
	return v
}

// overdueError returns nil if no erasure is overdue.
func overdueError(overdue bool) error {
	if !overdue {
		return nil
	}
	return &exit.Failure{Code: exit.Different, Err: errors.New("an erasure is overdue on this node"), Hints: []string{"see docs/runbooks/erasure-overdue.md"}}
}

// NewEraseCmd returns the `creto erase` command.
func NewEraseCmd(env *cmdenv.Env) *cobra.Command {
	return cmdenv.Group("erase", "Erase personal data",
		`Personal and large data is stored outside the log in encrypted addenda. Leaves contain only salted
digests. Erasure deletes the data and its keys from every node; leaves and proofs remain valid.

Each erasure reports when the data will also be gone from Raft logs and backups (see creto
retention terms). A legal hold blocks erasure.`,
		newEraseLeafCmd(env), newEraseRequestCmd(env), newEraseSubjectCmd(env), newEraseTenantCmd(env), newEraseStatusCmd(env))
}

// newEraseLeafCmd is creto identity erase.
func newEraseLeafCmd(env *cmdenv.Env) *cobra.Command {
	c := signing.IdentityEraseCmd(env)
	c.Use = "leaf INDEX"
	c.Example = strings.ReplaceAll(c.Example, "identity erase", "erase leaf")
	return c
}

type erasureBody = interface{ Encode() ([]byte, error) }

// erase submits an erasure and shows by when it is complete.
func erase(ctx context.Context, env *cmdenv.Env, kind string, body erasureBody) error {
	return signing.Act(ctx, env, signing.ByAuthority, func(ctx context.Context, w *signing.Actor) error {
		return submitErasure(ctx, env, w, kind, body)
	})
}

func submitErasure(ctx context.Context, env *cmdenv.Env, w *signing.Actor, kind string, body erasureBody) error {
	if err := checkNoHold(ctx, env, w); err != nil {
		return err
	}
	r, err := sendErasure(ctx, w, kind, body)
	if err != nil {
		return err
	}
	view, err := erasingOf(r)
	if err != nil {
		return err
	}
	return env.PrintObject(view)
}

func sendErasure(ctx context.Context, w *signing.Actor, kind string, body erasureBody) (*creto.Result, error) {
	raw, err := body.Encode()
	if err != nil {
		return nil, exit.UsageError(err)
	}
	return w.Do(ctx, kind, raw)
}

func erasingOf(r *creto.Result) (erasingView, error) {
	var d ledger.ErasureDetail
	if err := canon.Unmarshal(r.Detail, &d); err != nil {
		return erasingView{}, fmt.Errorf("invalid response: %w", err)
	}
	return erasingView{cmdenv.Count(r.Index), cmdenv.InstantNs(d.CompleteBy)}, nil
}

// checkNoHold keeps two admins from confirming an erasure that the ledger would refuse.
func checkNoHold(ctx context.Context, env *cmdenv.Env, w *signing.Actor) error {
	if !w.UnderTwoAdmins() {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, env.Settings.Timeout)
	defer cancel()
	tenant := w.Tenant()
	r, err := cretov1.NewRetentionServiceClient(w.Client).GetRetention(ctx, &cretov1.GetRetentionRequest{Tenant: tenant[:]})
	if err != nil || len(r.GetHolds()) == 0 {
		return err
	}
	id := cmdenv.IDOf(r.GetHolds()[0].GetId())
	return &exit.Failure{
		Code: exit.Refused, Err: fmt.Errorf("the legal hold %s (%s) blocks all erasure", id, r.GetHolds()[0].GetReason()),
		Hints: []string{"when it no longer applies, run `creto retention release " + id + "`"},
	}
}

func newEraseTenantCmd(env *cmdenv.Env) *cobra.Command {
	var yes bool
	c := &cobra.Command{
		Use: "tenant TENANT", Short: "Erase all of a tenant's personal data and close the tenant",
		Long: `Destroy the keys of all the tenant's addenda and close the tenant to new events. This cannot be
undone. The log and its proofs remain. Requires the tenant's authority key (--as).`,
		Example: "  creto erase tenant TENANT --yes --as acme/authority.key",
		Args:    cmdenv.ExactArgs("TENANT"),
		RunE: func(c *cobra.Command, args []string) error {
			id, err := cmdenv.ParseID("tenant", args[0])
			if err != nil {
				return err
			}
			if !yes {
				return exit.UsageError(fmt.Errorf("this cannot be undone: it closes the tenant and erases all of its personal data"), "pass --yes to confirm")
			}
			return erase(c.Context(), env, ledger.KindEraseTenant, &ledger.EraseTenantBody{Tenant: id})
		},
	}
	c.Flags().BoolVar(&yes, "yes", false, "confirm closing the tenant permanently")
	return c
}

func newEraseStatusCmd(env *cmdenv.Env) *cobra.Command {
	return &cobra.Command{
		Use: "status [INDEX]", Short: "Show erasure progress on a node",
		Long: `Show the progress of subject and tenant erasures. To show one erasure, pass the index of the
erasure event or of an erased leaf. Progress is per node; select one with --addr. A legal hold
pauses an erasure but does not change its due date. The exit code is 15 if an erasure is overdue.`,
		Example: "  creto erase status\n  creto erase status 17 -o json",
		Args:    cobra.MaximumNArgs(1),
		RunE: func(c *cobra.Command, args []string) error {
			if len(args) == 0 {
				return env.TenantCall(c.Context(), func(ctx context.Context, cl *creto.Client, tenant []byte) error {
					s, overdue := cmdenv.NewStream[erasureView](env), false
					for from := uint64(0); ; {
						r, err := cretov1.NewRetentionServiceClient(cl).ListErasures(ctx, &cretov1.ListErasuresRequest{Tenant: tenant, FromIndex: from, PageSize: 500})
						if err != nil {
							return err
						}
						for _, e := range r.GetErasures() {
							v := erasureOf(e, r.GetRead())
							overdue = overdue || v.Overdue
							if err := s.Add(v); err != nil {
								return err
							}
						}
						if from = r.GetNextIndex(); from == 0 {
							return cmp.Or(s.Close(), overdueError(overdue))
						}
					}
				})
			}
			i, err := cmdenv.ParseIndex("leaf", args[0])
			if err != nil {
				return err
			}
			return env.TenantCall(c.Context(), func(ctx context.Context, cl *creto.Client, tenant []byte) error {
				r, err := cretov1.NewRetentionServiceClient(cl).GetErasure(ctx, &cretov1.GetErasureRequest{Tenant: tenant, Index: i})
				if err != nil {
					return err
				}
				v := erasureOf(r.GetErasure(), r.GetRead())
				v.Read = cmdenv.ReadOf(r.GetRead())
				return cmp.Or(env.PrintObject(v), overdueError(v.Overdue))
			})
		},
	}
}
