package cluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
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
)

// clockStateView is what the last round found out about one voter's clock.
type clockStateView struct {
	Node  string `json:"node_id"`
	State string `json:"state"`
	Leap  string `json:"leap,omitempty"` // smear or step, as its node is told
}

// timeStatusView is how far consensus time can be relied on, as one node sees it.
type timeStatusView struct {
	Certificate  cmdenv.Count     `json:"certificate"` // 0 before the first
	Low          cmdenv.Instant   `json:"low"`
	High         cmdenv.Instant   `json:"high"`
	Ceiling      cmdenv.Instant   `json:"ceiling"`
	Taken        cmdenv.Instant   `json:"taken"`
	Term         cmdenv.Count     `json:"term"`
	Clocks       []clockStateView `json:"clocks"`
	OwnMaxError  float64          `json:"own_max_error_seconds"`
	Synchronised bool             `json:"own_synchronised"`
	Stepped      bool             `json:"own_stepped"`
	Taint        *taintView       `json:"taint,omitempty"`
}

// taintView is what an outside authority contradicts.
type taintView struct {
	Index     cmdenv.Count   `json:"index"`
	Since     cmdenv.Instant `json:"since"`
	Authority string         `json:"authority"`
	Stamp     cmdenv.Instant `json:"stamp"`
	Says      cmdenv.Instant `json:"authority_time"`
	Late      bool           `json:"stamp_is_late"`
	ClearedBy string         `json:"cleared_by"` // the first of two admins
}

func (t *taintView) String() string {
	how := "early"
	if t.Late {
		how = "late"
	}
	s := fmt.Sprintf("TAINTED: %s is %v too %s by authority %s", t.Stamp, time.Time(t.Says).Sub(time.Time(t.Stamp)).Abs().Round(time.Millisecond), how, t.Authority)
	if t.ClearedBy != "" {
		s += fmt.Sprintf("; cleared by %s, one more admin required", t.ClearedBy)
	}
	return s + fmt.Sprintf(" (creto cluster untaint %d)", t.Index)
}

func timeStatusOf(t *cretov1.TimeStatus) *timeStatusView {
	if t == nil {
		return nil
	}
	v := &timeStatusView{
		Certificate: cmdenv.Count(t.GetCertificate()), Low: cmdenv.InstantNs(t.GetLowNs()), High: cmdenv.InstantNs(t.GetHighNs()), Ceiling: cmdenv.InstantNs(t.GetCeilingNs()),
		Taken: cmdenv.InstantNs(t.GetTakenNs()), Term: cmdenv.Count(t.GetTerm()), Clocks: []clockStateView{},
		OwnMaxError: time.Duration(t.GetOwnMaxErrorNs()).Seconds(), Synchronised: t.GetOwnSynchronised(), Stepped: t.GetOwnStepped(),
	}
	if x := t.GetTaint(); x != nil {
		v.Taint = &taintView{
			cmdenv.Count(x.GetIndex()), cmdenv.InstantNs(x.GetSinceNs()), x.GetAuthority(), cmdenv.InstantNs(x.GetStampNs()), cmdenv.InstantNs(x.GetAuthorityNs()), x.GetStampIsLate(), x.GetClearedBy(),
		}
	}
	for _, c := range t.GetClocks() {
		v.Clocks = append(v.Clocks, clockStateView{c.GetNodeId(), c.GetState(), c.GetLeap()})
	}
	return v
}

// String is the status in a table: the certificate, every clock that does not agree with it, and the asked node's own.
func (v *timeStatusView) String() string {
	var b strings.Builder
	agree := 0
	for _, c := range v.Clocks {
		if c.State == "agrees" {
			agree++
		}
	}
	if v.Certificate == 0 {
		b.WriteString("not certified yet")
	} else {
		width := time.Time(v.High).Sub(time.Time(v.Low))
		fmt.Fprintf(&b, "certificate %d: within %v", v.Certificate, width.Round(time.Microsecond))
	}
	if len(v.Clocks) > 0 {
		fmt.Fprintf(&b, ", %d of %d clocks agree", agree, len(v.Clocks))
	}
	leaps := make(map[string]int)
	for _, c := range v.Clocks {
		if c.State != "agrees" {
			fmt.Fprintf(&b, "\n%s  clock is %s", c.Node, c.State)
		}
		if c.Leap != "" {
			leaps[c.Leap]++
		}
	}
	if len(leaps) > 1 {
		for _, c := range v.Clocks {
			fmt.Fprintf(&b, "\n%s  leap seconds: %s", c.Node, cmp.Or(c.Leap, "not said"))
		}
		b.WriteString("\ntime.leap differs: declare on every node what its time sources do with leap seconds")
	}
	if v.Taint != nil {
		b.WriteString("\n" + v.Taint.String())
	}
	fmt.Fprintf(&b, "\nown clock: off by at most %v", time.Duration(v.OwnMaxError*float64(time.Second)).Round(time.Microsecond))
	if !v.Synchronised {
		b.WriteString(", not synchronized according to the kernel")
	}
	if v.Stepped {
		b.WriteString(", moved within the last minute")
	}
	return b.String()
}

// untaintedView is what one admin's signature under a contradiction has done.
type untaintedView struct {
	Index   cmdenv.Count `json:"index"` // of the act
	Missing cmdenv.Count `json:"admins_missing"`
}

func (u untaintedView) QuietID() string { return u.Missing.String() }

func newClusterUntaintCmd(env *cmdenv.Env) *cobra.Command {
	return &cobra.Command{
		Use: "untaint INDEX", Short: "Clear a conflict with an external time authority",
		Long: `Confirm that the time conflict at INDEX in the system log (see creto cluster status) has been
investigated and fixed. Two admins must each run this command. Until then, time is TAINTED: votes,
claims and other events that require certified time are refused. The conflict and both
confirmations remain in the log.

Requires an admin key (--as or CRETO_ADMIN).`,
		Example: "  creto cluster untaint 4711 --as admin.key",
		Args:    cmdenv.ExactArgs("INDEX"),
		RunE: func(c *cobra.Command, args []string) error {
			index, err := strconv.ParseUint(args[0], 10, 64)
			if err != nil {
				return exit.UsageError(fmt.Errorf("INDEX %q is not a number", args[0]))
			}
			body, err := (&ledger.TimeClearBody{Index: index}).Encode()
			if err != nil {
				return exit.UsageError(err)
			}
			return signing.Act(c.Context(), env, signing.ByAdmin, func(ctx context.Context, w *signing.Actor) error {
				r, err := w.Do(ctx, ledger.KindTimeClear, body)
				if err != nil {
					return err
				}
				var d ledger.TimeCleared
				if err := canon.Unmarshal(r.Detail, &d); err != nil {
					return errors.Join(errors.New("invalid response from the server"), err)
				}
				return env.PrintObject(untaintedView{cmdenv.Count(r.Index), cmdenv.Count(d.Missing)})
			})
		},
	}
}
