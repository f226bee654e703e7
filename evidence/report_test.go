package evidence

import (
	"strings"
	"testing"

	"github.com/creto-systems/creto/ledger/verify"
)

func TestReportVerdict(t *testing.T) {
	trust := useVectors(t)
	for _, c := range []struct {
		files []string
		want  Verdict
	}{
		{[]string{"receipt", "event signed alone"}, Pass},
		{[]string{"path too short", "receipt"}, Fail},
	} {
		r := NewReport("test", trust, verify.Options{})
		for _, name := range c.files {
			res, err := VerifyFile(t.Context(), name, trust.Trust, Options{})
			if res.Report == nil {
				t.Fatal(err)
			}
			r.Add(name, res)
		}
		page, err := r.HTML()
		check(t, err)
		if r.Verdict != c.want || r.OK != (c.want != Fail) || !strings.Contains(page, "<title>"+c.want.Label()) {
			t.Errorf("%q: got verdict %q, ok %t; want %q in the report and its title", c.files, r.Verdict, r.OK, c.want)
		}
	}
}
