package reconcile

import (
	"bytes"
	"fmt"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/creto-systems/creto/evidence/modelcall"
	"github.com/creto-systems/creto/meter/kind"
)

func TestGaps(t *testing.T) {
	gap := modelcall.Gap{Entry: 7, Cause: "restore", From: midnight.Add(10 * time.Hour), To: midnight.Add(30 * time.Hour)}
	calls := []testCall{{id: "kept", at: time.Hour}}
	day := func(n int, cost string) string {
		const row = "%s,USD,2026-03-%dT00:00:00Z,2026-03-%dT00:00:00Z,Usage,AWS,Claude Sonnet 4.5 (Amazon Bedrock Edition),Input\n"
		return fmt.Sprintf(row, cost, n, n+1)
	}
	for name, tc := range map[string]struct{ file, want string }{
		"single calls": {
			header + "kept,2026-03-14T01:00:00Z," + sonnet + ",100,10,0.00045\n" +
				"before,2026-03-14T09:59:59Z," + sonnet + ",1,1,5\n" +
				"first,2026-03-14T10:00:00Z," + sonnet + ",1,1,0.25\n" +
				"last,2026-03-15T05:59:59Z," + sonnet + ",1,1,0.5\n" +
				"after,2026-03-15T06:00:00Z," + sonnet + ",1,1,5\n",
			"2 rows, map[:0.75], 0 unpriced, marks [0 7 7 0]",
		},
		"no costs": {
			"request_id,time,model,input_tokens,output_tokens\nlost,2026-03-14T11:00:00Z," + sonnet + ",1,1\n",
			"1 rows, map[], 1 unpriced, marks [7]",
		},
		"daily totals": {
			focusHeader + day(14, "1.00045") + day(15, "2") + day(16, "4"),
			"2 rows, map[USD:3.00], 0 unpriced, marks [7 7 0]",
		},
		"a day with less at the provider": {focusHeader + day(14, "0.00001"), "0 rows, map[], 0 unpriced, marks [0]"},
	} {
		t.Run(name, func(t *testing.T) {
			p := must(load(t.Context(), writeFiles(t, tc.file), "", false))
			compare := func() (*match, *kind.ReconcileBody, string) {
				b := &kind.ReconcileBody{LogSize: 1 << 40, From: midnight.UnixNano(), To: midnight.AddDate(0, 0, 3).UnixNano()}
				var csv bytes.Buffer
				m := must(p.compare(t.Context(), logOf(len(calls), func(i int) testCall { return calls[i] }), b, true, &csv))
				return m, b, csv.String()
			}
			_, wantBody, wantCSV := compare()
			p.gaps = []modelcall.Gap{gap}
			compare() // a second match must not count the rows twice
			m, body, csv := compare()
			if diff := cmp.Diff([]any{wantBody, wantCSV}, []any{body, csv}); diff != "" {
				t.Errorf("the gap changed what is recorded (-want +got):\n%s", diff)
			}
			var marks []uint64
			for _, f := range append(m.Different, m.OnlyProvider...) {
				marks = append(marks, f.Gap)
			}
			g := m.Gaps[0]
			if got := fmt.Sprintf("%d rows, %v, %d unpriced, marks %v", g.Rows, g.Cost, g.Unpriced, marks); got != tc.want {
				t.Errorf("got %s, want %s", got, tc.want)
			}
		})
	}
}
