package inference

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/creto-systems/creto/cli/cmdenv"
	"github.com/creto-systems/creto/evidence/reconcile"
)

// shownFindings is how many findings of each type a table shows.
const shownFindings = 20

type reconciliationView struct{ *reconcile.Result }

func (v reconciliationView) QuietID() string { return fmt.Sprint(v.Entry) }

func printReconciliation(env *cmdenv.Env, r *reconcile.Result) error {
	if r.Daily {
		env.Infof("these files have totals by day and model, so they cannot name a single call")
	}
	n := r.Counts
	if !r.Daily && min(n.OnlyProvider, n.OnlyCreto) > r.Matched+n.Different {
		env.Infof("warning: few request IDs match; check the provider account, and for Claude on Vertex AI the deployment's send_call_id")
	}
	for i := range r.Gaps {
		if g := &r.Gaps[i]; g.Rows > 0 {
			env.Infof("%s", gapAdvice(g, r.Daily))
		}
	}
	if env.Settings.Quiet || env.Settings.Output != "table" {
		if max(n.Different, n.OnlyProvider, n.OnlyCreto) > reconcile.MaxListed {
			env.Infof("warning: a list has only its first %d entries; --csv FILE writes all", reconcile.MaxListed)
		}
		return env.PrintObject(reconciliationView{r})
	}
	w := tabwriter.NewWriter(env.Stdout(), 0, 0, 2, ' ', 0)
	fmt.Fprintf(w, "period\t%s to %s\n", r.From.Format(time.RFC3339), r.To.Format(time.RFC3339))
	fmt.Fprintf(w, "deployments\t%s\n", plain(cmp.Or(strings.Join(r.Deployments, ", "), "none with calls")))
	fmt.Fprintf(w, "matched\t%d\ndifferent\t%d\nonly at the provider\t%d\nonly in Creto\t%d\n", r.Matched, n.Different, n.OnlyProvider, n.OnlyCreto)
	fmt.Fprintf(w, "rows in the files\t%d: %d matched, %d listed, %d skipped\n", r.Rows.Total, r.Rows.Matched, r.Rows.Listed, r.Rows.Skipped)
	for _, repriced := range r.Repriced {
		fmt.Fprintf(w, "calls with a later price\t%s\n", repriced)
	}
	for i := range r.Gaps {
		g := &r.Gaps[i]
		fmt.Fprintf(w, "gap of %s %d\t%s to %s\n", g.Cause, g.Entry, g.From.Format(time.RFC3339), g.To.Format(time.RFC3339))
		fmt.Fprintf(w, "rows in that gap\t%s\n", gapRows(g))
	}
	for _, row := range []struct {
		name  string
		value uint64
	}{
		{"calls resolved", r.Resolved}, {"repeated lines", n.Repeated}, {"lines outside the period", n.Outside},
		{"failed requests without usage", n.Failed}, {"the gateway's own probes", n.Probes}, {"calls that ran past the end", n.Crossing},
		{"skipped files", uint64(r.SkippedFiles)}, {"calls to other deployments", n.OtherCalls}, {"recorded as entry", r.Entry},
	} {
		if row.value > 0 {
			fmt.Fprintf(w, "%s\t%d\n", row.name, row.value)
		}
	}
	for _, list := range []struct {
		title    string
		findings []reconcile.Finding
		count    uint64
	}{{"Only at the provider", r.OnlyProvider, n.OnlyProvider}, {"Different", r.Different, n.Different}, {"Only in Creto", r.OnlyCreto, n.OnlyCreto}} {
		if list.count == 0 {
			continue
		}
		fmt.Fprintf(w, "\n%s:\nTIME\tREQUEST ID\tCALL\tMODEL\tPROVIDER\tCRETO\tNOTE\n", list.title)
		// The many rows of a gap must not hide those that nothing explains.
		findings := slices.SortedStableFunc(slices.Values(list.findings), func(a, b reconcile.Finding) int {
			return cmp.Compare(a.Gap, b.Gap)
		})
		for _, f := range findings[:min(len(findings), shownFindings)] {
			call, note := "-", f.Note
			if f.Call != 0 {
				call = fmt.Sprint(f.Call)
			}
			if f.Caller != "" {
				note = "made by " + f.Caller
			}
			if f.Gap != 0 {
				note = strings.TrimSuffix(fmt.Sprintf("in gap %d, %s", f.Gap, note), ", ")
			}
			fmt.Fprintf(w, "%s\t%s\t%s\t%s\t%s\t%s\t%s\n", f.Time.Format(time.RFC3339), plain(f.RequestID), call, plain(f.Model), figuresText(f.Provider), figuresText(f.Creto), plain(note))
		}
		if list.count > shownFindings {
			fmt.Fprintf(w, "and %d more; --csv FILE writes all\n", list.count-shownFindings)
		}
	}
	if len(r.Skipped) > 0 {
		fmt.Fprint(w, "\nSkipped:\nREASON\tSERVICE\tROWS\tAMOUNT\n")
	}
	for _, s := range r.Skipped {
		fmt.Fprintf(w, "%s\t%s\t%d\t%s\n", s.Reason, plain(s.Service), s.Rows, s.Amount())
	}
	return w.Flush()
}

// gapRows returns the number and the cost of a gap's rows.
func gapRows(g *reconcile.Gap) string {
	text := fmt.Sprint(g.Rows)
	for _, currency := range slices.Sorted(maps.Keys(g.Cost)) {
		text += strings.TrimSpace(", " + g.Cost[currency] + " " + currency)
	}
	if g.Unpriced > 0 {
		text += fmt.Sprintf(" (%d without a cost in the files)", g.Unpriced)
	}
	return plain(text)
}

func gapAdvice(g *reconcile.Gap, daily bool) string {
	text := fmt.Sprintf("a %s lost the log's calls from %s to %s, so the rows in that gap need not mean a leaked key",
		g.Cause, g.From.Format(time.RFC3339), g.To.Format(time.RFC3339))
	if daily {
		text += "; they cover whole days, and can include other differences"
	}
	if g.Cause == "restore" {
		text += "; the restore has recorded those that a later backup had as usage"
	}
	return text
}

// plain makes text from a provider's file safe for a terminal.
func plain(text string) string {
	quoted := fmt.Sprintf("%q", cmp.Or(text, "-"))
	return quoted[1 : len(quoted)-1]
}

func figuresText(f *reconcile.Figures) string {
	if f == nil {
		return "-"
	}
	var parts []string
	for _, p := range [][2]string{{f.Input, "in"}, {f.CacheRead, "cache read"}, {f.CacheWrite, "cache write"}, {f.Output, "out"}, {f.Cost, f.Currency}} {
		if p[0] != "" && (p[0] != "0" || !strings.HasPrefix(p[1], "cache")) {
			parts = append(parts, strings.TrimSpace(p[0]+" "+p[1]))
		}
	}
	return plain(strings.Join(parts, ", "))
}
