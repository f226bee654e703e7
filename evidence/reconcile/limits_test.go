package reconcile

import (
	"bytes"
	"compress/gzip"
	"fmt"
	"strings"
	"testing"

	"github.com/creto-systems/creto/evidence/reconcile/providerfile"
)

func TestSmallGzipFileWithManyNames(t *testing.T) {
	for _, c := range []struct {
		models, size int
		want         string
	}{
		{3, 900_000, "line 1: a name or ID has 900"},
		{maxModels + 1, 1, "line 10001: the files name more than 10000 models"},
	} {
		var file bytes.Buffer
		w := gzip.NewWriter(&file)
		for i := range c.models {
			model := fmt.Sprintf(`"modelId":"%s%d`, strings.Repeat("m", c.size), i)
			line := bedrock(fmt.Sprint("req", i), "1", bedrockUsage)
			fmt.Fprint(w, strings.Replace(line, `"modelId":"`, model, 1))
		}
		if err := w.Close(); err != nil {
			t.Fatal(err)
		}
		if _, err := load(t.Context(), writeFiles(t, file.String()), "", false); err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("got %.200v, want %q", err, c.want)
		}
	}
}

func TestTotalsHaveALimit(t *testing.T) {
	p := &records{totals: totalTable{}, kept: tally{map[string]bool{}, maxTotalsSize - totalOverhead - 1}}
	first, file := &providerfile.Record{Scope: "a", Start: midnight, End: midnight}, totalTable{}
	for range 2 { // a repeated total takes no memory
		if err := p.admit(false, first, file); err != nil {
			t.Fatal(err)
		}
		file.add(0, first)
	}
	if err := p.admit(false, &providerfile.Record{Scope: "b"}, file); err == nil {
		t.Error("got no error for a total above the limit")
	}
}
