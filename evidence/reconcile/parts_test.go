package reconcile

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/creto-systems/creto/meter/kind"
)

func TestParts(t *testing.T) {
	type folder map[string]string
	billed := func(texts folder) string {
		dir := t.TempDir()
		for name, text := range texts {
			path := filepath.Join(dir, name)
			if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o700), os.WriteFile(path, []byte(text), 0o600)); err != nil {
				t.Fatal(err)
			}
		}
		files, _, err := listFiles([]string{dir}, true)
		if err != nil {
			return err.Error()
		}
		p, err := load(t.Context(), files, "", false)
		if err != nil {
			return err.Error()
		}
		var sum int64
		for _, total := range p.totals {
			sum += total.cost
		}
		return fmt.Sprintf("billed %d USD", sum/1e9)
	}
	usd := func(n int) string { return bill("", fmt.Sprint(n)+onBedrock) }
	const (
		azure = `{"blobs":[{"blobName":"run/part_0_0001.csv.gz","dataRowCount":1}]}`
		aws   = `{"dataFiles":["s3://b/f/data/march/run/f-00001.csv.gz"]}`
	)
	for i, tc := range []struct {
		files folder
		want  string
	}{
		{folder{"part_0_0001.csv": usd(1), "part_1_0001.csv": usd(2), "manifest.json": azure}, "billed 3 USD"},
		{folder{"f000000000000.csv": usd(1), "f000000000001.csv": usd(2)}, "billed 3 USD"},
		{folder{"a/f-00001.csv": usd(1), "a/f-00002.csv": usd(2), "b/f-00001.csv": usd(4), "b/f-00002.csv": usd(8)}, "billed 12 USD"},
		{folder{"f-20260314.csv": usd(1), "f-20260315.csv": usd(2)}, "billed 2 USD"},
		{folder{"a/part_0_0001.csv": usd(1), "b/manifest.json": azure}, "which is missing"},
		{folder{"part_0_0001.csv": bill(""), "copy.csv": bill(""), "manifest.json": azure}, "has 0 rows, but its manifest states 1"},
		{folder{"data/march/run/f-00001.csv": usd(1), "metadata/march/f-Manifest.json": aws, "metadata/march/run/f-Manifest.json": aws}, "billed 1 USD"},
		{folder{"data/april/run/f-00001.csv": usd(1), "metadata/march/f-Manifest.json": aws}, "which is missing"},
	} {
		if got := billed(tc.files); !strings.Contains(got, tc.want) {
			t.Errorf("case %d: got %q, want %q", i, got, tc.want)
		}
	}
}

func TestUnchecked(t *testing.T) {
	for want, text := range map[string]string{
		"lacks its last page":        `{"data":[{"starting_at":"2026-03-14","ending_at":"2026-03-15","results":[{"amount":"0"}]}],"has_more":true}`,
		"check --from and --to":      header + "a,2026-02-01T00:00:00Z,o3,1,1,1",
		"charges of a model service": bill("", "1"+onBedrock, "2,USD,Usage,AWS,Amazon Bedrock,Guardrails"),
	} {
		p := must(load(t.Context(), writeFiles(t, text), "", false))
		b := &kind.ReconcileBody{From: midnight.UnixNano(), To: midnight.AddDate(0, 0, 1).UnixNano()}
		m := must(p.compare(t.Context(), logOf(0, nil), b, true, io.Discard))
		if got := strings.Join(m.Unchecked(), "; "); !strings.Contains(got, want) {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
