package ledger

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/creto-systems/creto/cmd/creto/internal/cli/cmdenv"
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
	kept := "kept for ever"
	if r.Days > 0 {
		kept = fmt.Sprintf("kept %s days", r.Days)
	}
	s := fmt.Sprintf("%s: %s (at least %s), %s leaves pruned", r.Class, kept, r.Floor, r.Pruned)
	if r.Open > 0 {
		s += fmt.Sprintf(", %d wait for something to be closed", r.Open)
	}
	return s
}

type holdView struct {
	Hold   string         `json:"hold_id"`
	Index  cmdenv.Count   `json:"index"`
	Time   cmdenv.Instant `json:"time"`
	Reason string         `json:"reason"`
	By     string         `json:"by"`
}

// String is a hold in a table.
func (h holdView) String() string {
	return fmt.Sprintf("%s  %s  by the %s  %s", h.Hold, h.Time, h.By, h.Reason)
}

type retentionView struct {
	Classes   []retentionClassView `json:"classes"`
	Holds     []holdView           `json:"holds"`
	WholeFrom cmdenv.Count         `json:"whole_from_index"`
	PrunedBy  cmdenv.Count         `json:"pruned_by_index"`
	Closed    bool                 `json:"closed"`
	LogDays   cmdenv.Count         `json:"log_days"`
	Backups   cmdenv.Count         `json:"backup_days"`
	Read      *cmdenv.ReadView     `json:"read,omitempty" table:"-"`
}

func (r retentionView) QuietID() string { return r.WholeFrom.String() }

func NewRetentionCmd(env *cmdenv.Env) *cobra.Command {
	return cmdenv.Group("retention", "How long leaves are kept, and legal holds",
		`A tenant's authority says how long leaves of a class are kept; what it does not name is kept for ever. The classes are usage (usage,
leases), approvals (requests, votes, claims, reports) and activity (sandboxes, attestations, messages); identities, delegation, policies,
limits and administration are permanent. No class is kept for less than the floors of the ledger, which an admin sets.

What is older goes by itself, as an act that stands in the log; hashes stay, so that everything else verifies as before. Nothing goes
while a legal hold stands, and no leaf of a lease, request or claim that is still open.`,
		newRetentionShowCmd(env), newRetentionSetCmd(env), newRetentionTermsCmd(env), newRetentionHoldCmd(env), newRetentionReleaseCmd(env))
}

func newRetentionShowCmd(env *cmdenv.Env) *cobra.Command {
	return &cobra.Command{
		Use: "show", Short: "Show what the tenant keeps, what was pruned, and its holds", Args: cmdenv.NoArgs,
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
				}
				for _, k := range r.GetClasses() {
					v.Classes = append(v.Classes, retentionClassView{
						Class: k.GetName(), Days: cmdenv.Count(k.GetDays()), Floor: cmdenv.Count(k.GetFloorDays()), Pruned: cmdenv.Count(k.GetPruned()),
						Point: cmdenv.Count(k.GetPointIndex()), Before: cmdenv.InstantNs(k.GetBeforeNs()), Open: k.GetOpen(),
					})
				}
				for _, h := range r.GetHolds() {
					by := "authority"
					if h.GetSystem() {
						by = "admins"
					}
					v.Holds = append(v.Holds, holdView{Hold: cmdenv.IDOf(h.GetId()), Index: cmdenv.Count(h.GetIndex()), Time: cmdenv.InstantNs(h.GetTimeNs()), Reason: h.GetReason(), By: by})
				}
				return env.PrintObject(v)
			})
		},
	}
}

// parseClasses reads CLASS=DAYS.
func parseClasses(args []string) ([]ledger.ClassDays, error) {
	out := []ledger.ClassDays{}
	for _, arg := range args {
		name, days, ok := strings.Cut(arg, "=")
		class, known := ledger.ParseRetentionClass(name)
		n, err := strconv.ParseUint(days, 10, 32)
		if !ok || !known || err != nil || n == 0 || n > ledger.MaxRetentionDays {
			return nil, cmdenv.UsageError(fmt.Errorf("%q is not CLASS=DAYS", arg), "classes are usage, approvals and activity")
		}
		if slices.ContainsFunc(out, func(c ledger.ClassDays) bool { return c.Class == class }) {
			return nil, cmdenv.UsageError(fmt.Errorf("class %s is there twice", class))
		}
		out = append(out, ledger.ClassDays{Class: class, Days: n})
	}
	slices.SortFunc(out, func(a, b ledger.ClassDays) int { return cmp.Compare(a.Class, b.Class) })
	return out, nil
}

func newRetentionSetCmd(env *cmdenv.Env) *cobra.Command {
	var forever bool
	c := &cobra.Command{
		Use: "set CLASS=DAYS...", Short: "Say how long leaves of each class are kept",
		Long: `Say how long leaves of each class are kept, all classes at once: one that is not named is kept for ever, and with --forever all are.
Signed by the tenant's authority (--as).`,
		Example: "  creto retention set usage=400 approvals=3650 --as acme/authority.key\n  creto retention set --forever",
		Args:    cobra.ArbitraryArgs,
		RunE: func(c *cobra.Command, args []string) error {
			if forever != (len(args) == 0) {
				return cmdenv.UsageError(fmt.Errorf("name classes with their days, or --forever"), "such as usage=400")
			}
			classes, err := parseClasses(args)
			if err != nil {
				return err
			}
			return env.DoBody(c.Context(), cmdenv.ByAuthority, ledger.KindRetentionSet, func(*cmdenv.Actor) (interface{ Encode() ([]byte, error) }, error) {
				return &ledger.RetentionBody{Classes: classes}, nil
			})
		},
	}
	c.Flags().BoolVar(&forever, "forever", false, "keep everything")
	return c
}

func newRetentionTermsCmd(env *cmdenv.Env) *cobra.Command {
	var log, backup uint64
	c := &cobra.Command{
		Use: "terms [CLASS=DAYS...]", Short: "Set the floors of all tenants, and how long Raft logs and backups are kept",
		Long: `Set the least days that any tenant keeps leaves of a class (default: usage 90, approvals 365, activity 90), and after how many days
no Raft log and no backup holds anything any more that was erased: from these follows the date by which an erasure is complete. They
are a promise of whoever runs the cluster: set them to what is done. Nodes keep nothing in their Raft logs for longer. Signed by an
admin (--as, CRETO_ADMIN).`,
		Example: "  creto retention terms usage=180 --log-days 7 --backup-days 35 --as admin/admin.key",
		Args:    cobra.ArbitraryArgs,
		RunE: func(c *cobra.Command, args []string) error {
			if log == 0 || backup == 0 {
				return cmdenv.UsageError(fmt.Errorf("--log-days and --backup-days are needed"), "such as --log-days 7 --backup-days 35")
			}
			floors, err := parseClasses(args)
			if err != nil {
				return err
			}
			return env.DoBody(c.Context(), cmdenv.ByAdmin, ledger.KindRetentionTerms, func(*cmdenv.Actor) (interface{ Encode() ([]byte, error) }, error) {
				return &ledger.TermsBody{Floors: floors, LogDays: log, BackupDays: backup}, nil
			})
		},
	}
	c.Flags().Uint64Var(&log, "log-days", 0, "days after which nodes drop a full file of the Raft log")
	c.Flags().Uint64Var(&backup, "backup-days", 0, "no backup is kept with its keyring for longer")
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
		Use: "hold", Short: "Place a legal hold: nothing of the tenant is pruned or erased",
		Long: `Place a legal hold on the tenant: until it is released, nothing of the tenant is pruned or erased. Signed by the tenant's authority
(--as), or by an admin, whose hold the authority cannot release; --tenant then names the tenant. The reason stands in the log for
ever: a reference, never a person.`,
		Example: "  creto retention hold --reason 'case 17' --as acme/authority.key\n  creto retention hold --tenant TENANT --reason 'order 4' --as admin/admin.key",
		Args:    cmdenv.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			if reason == "" {
				return cmdenv.UsageError(fmt.Errorf("--reason is needed"), "such as --reason 'case 17'")
			}
			id, err := cmdenv.NewID()
			if err != nil {
				return err
			}
			return env.Act(c.Context(), cmdenv.ByAuthority, func(ctx context.Context, w *cmdenv.Actor) error {
				b := &ledger.HoldBody{ID: id, Reason: reason}
				if err := holdTenant(env, w, b); err != nil {
					return err
				}
				raw, err := b.Encode()
				if err != nil {
					return cmdenv.UsageError(err)
				}
				r, err := w.Do(ctx, ledger.KindHoldSet, raw)
				if err != nil {
					return err
				}
				return env.PrintObject(heldView{id.String(), cmdenv.Count(r.Index)})
			})
		},
	}
	c.Flags().StringVar(&reason, "reason", "", "why, in up to 64 characters; it stands in the log for ever")
	return c
}

// holdTenant names the tenant in what an admin signs: its own log is the system's.
func holdTenant(env *cmdenv.Env, w *cmdenv.Actor, b *ledger.HoldBody) error {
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
		Long:    "Release a legal hold. Signed by whoever placed it: the tenant's authority (--as), or an admin.",
		Example: "  creto retention release HOLD --as acme/authority.key",
		Args:    cmdenv.ExactArgs("HOLD"),
		RunE: func(c *cobra.Command, args []string) error {
			id, err := cmdenv.ParseID("hold", args[0])
			if err != nil {
				return err
			}
			return env.DoBody(c.Context(), cmdenv.ByAuthority, ledger.KindHoldRelease, func(w *cmdenv.Actor) (interface{ Encode() ([]byte, error) }, error) {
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
	CompleteBy cmdenv.Instant   `json:"complete_by"`
	Read       *cmdenv.ReadView `json:"read,omitempty" table:"-"`
}

func (e erasureView) QuietID() string { return e.Index.String() }

func erasureOf(e *cretov1.Erasure) erasureView {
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
	return v
}

func NewEraseCmd(env *cmdenv.Env) *cobra.Command {
	return cmdenv.Group("erase", "Erase what stands beside the log",
		`Personal and bulky data stand beside the log, under keys of their own; leaves have only salted digests of them. Erasing deletes data and
keys, in every node's files too; leaves and proofs stay whole. Every erasure says by when no Raft log and no backup holds it any more
(creto retention terms). A legal hold refuses it.`,
		newEraseLeafCmd(env), newEraseSubjectCmd(env), newEraseTenantCmd(env), newEraseStatusCmd(env))
}

// newEraseLeafCmd is creto identity erase.
func newEraseLeafCmd(env *cmdenv.Env) *cobra.Command {
	c := env.IdentityEraseCmd()
	c.Use = "leaf INDEX"
	c.Example = strings.ReplaceAll(c.Example, "identity erase", "erase leaf")
	return c
}

// erase submits an erasure and shows by when it is complete.
func erase(ctx context.Context, env *cmdenv.Env, kind string, body interface{ Encode() ([]byte, error) }) error {
	return env.Act(ctx, cmdenv.ByAuthority, func(ctx context.Context, w *cmdenv.Actor) error {
		raw, err := body.Encode()
		if err != nil {
			return cmdenv.UsageError(err)
		}
		r, err := w.Do(ctx, kind, raw)
		if err != nil {
			return err
		}
		var d ledger.ErasureDetail
		if err := canon.Unmarshal(r.Detail, &d); err != nil {
			return fmt.Errorf("read answer: %w", err)
		}
		return env.PrintObject(erasingView{cmdenv.Count(r.Index), cmdenv.InstantNs(d.CompleteBy)})
	})
}

func newEraseSubjectCmd(env *cmdenv.Env) *cobra.Command {
	return &cobra.Command{
		Use: "subject ID", Short: "Erase what stands beside all events about one human, agent, account or customer",
		Long: `Erase the addenda of every event so far that is about a subject: that it signed, that were signed under a chain that begins with it, that
were charged to it, or that registered it. What others have written about it beside events of their own is not found this way: erase it leaf by
leaf. Signed by the tenant's authority (--as); it goes through the log step by step (creto erase status).`,
		Example: "  creto erase subject HUMAN --as acme/authority.key",
		Args:    cmdenv.ExactArgs("ID"),
		RunE: func(c *cobra.Command, args []string) error {
			id, err := cmdenv.ParseID("subject", args[0])
			if err != nil {
				return err
			}
			return erase(c.Context(), env, ledger.KindEraseSubject, &ledger.EraseSubjectBody{Subject: id})
		},
	}
}

func newEraseTenantCmd(env *cmdenv.Env) *cobra.Command {
	var yes bool
	c := &cobra.Command{
		Use: "tenant TENANT", Short: "Destroy the keys of everything beside a tenant's log, and close the tenant",
		Long: `Destroy the keys of all addenda of the tenant and close it: no event of it is taken any more, and nothing undoes it. Its log and all proofs
stay. Signed by the tenant's authority (--as).`,
		Example: "  creto erase tenant TENANT --yes --as acme/authority.key",
		Args:    cmdenv.ExactArgs("TENANT"),
		RunE: func(c *cobra.Command, args []string) error {
			id, err := cmdenv.ParseID("tenant", args[0])
			if err != nil {
				return err
			}
			if !yes {
				return cmdenv.UsageError(fmt.Errorf("this cannot be undone: the tenant is closed and all its personal data are lost"), "say --yes if that is meant")
			}
			return erase(c.Context(), env, ledger.KindEraseTenant, &ledger.EraseTenantBody{Tenant: id})
		},
	}
	c.Flags().BoolVar(&yes, "yes", false, "close the tenant for good")
	return c
}

func newEraseStatusCmd(env *cmdenv.Env) *cobra.Command {
	return &cobra.Command{
		Use: "status [INDEX]", Short: "Show how far erasures are, on the node that answers",
		Long: `Show how far the erasures of subjects and of the tenant are, or one erasure: by the leaf of the act, or by a leaf whose addenda were
erased. The files and the Raft log are those of the node that answers; --addr asks another one. One that a legal hold keeps back is held, and
the day by which it was to be complete stays.`,
		Example: "  creto erase status\n  creto erase status 17 -o json",
		Args:    cobra.MaximumNArgs(1),
		RunE: func(c *cobra.Command, args []string) error {
			if len(args) == 0 {
				return env.TenantCall(c.Context(), func(ctx context.Context, cl *creto.Client, tenant []byte) error {
					s := cmdenv.NewStream[erasureView](env)
					for from := uint64(0); ; {
						r, err := cretov1.NewRetentionServiceClient(cl).ListErasures(ctx, &cretov1.ListErasuresRequest{Tenant: tenant, FromIndex: from, PageSize: 500})
						if err != nil {
							return err
						}
						for _, e := range r.GetErasures() {
							if err := s.Add(erasureOf(e)); err != nil {
								return err
							}
						}
						if from = r.GetNextIndex(); from == 0 {
							return s.Close()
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
				v := erasureOf(r.GetErasure())
				v.Read = cmdenv.ReadOf(r.GetRead())
				return env.PrintObject(v)
			})
		},
	}
}
