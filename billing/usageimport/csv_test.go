package usageimport

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/creto-systems/creto/meter/catalog"
	"github.com/creto-systems/creto/meter/ingest"
	"github.com/creto-systems/creto/meter/kind"
)

func only(dimension, value string) []kind.Filter {
	return []kind.Filter{{Dimension: dimension, Values: []string{value}}}
}

var csvMeters = []kind.MeterBody{
	{Name: "transfer", Aggregation: kind.Sum, Kind: "transfer", Property: "gb", Scale: 3},
	{Name: "storage", Aggregation: kind.Sum, Kind: "disk", Property: "GB"},
	{Name: "exact", Aggregation: kind.Sum, Kind: "copy", Property: "gb", Scale: 3},
	{Name: "whole", Aggregation: kind.Sum, Kind: "copy", Property: "gb", Filters: only("zone", "us")},
	{Name: "seats", Aggregation: kind.UniqueCount, Kind: "seat", Property: "userId"},
	{Name: "pages", Aggregation: kind.Sum, Kind: "job", Property: "pages", Filters: only("ink", "colour")},
	{Name: "asks", Aggregation: kind.Count, Kind: "ask", GroupBy: []string{"model"}},
	{Name: "visits", Aggregation: kind.Count, Kind: "visit", GroupBy: []string{"source"}},
	{Name: "eu_calls", Aggregation: kind.Sum, Filters: only("zone", "eu")},
}

// planTable reads rows of the form "TYPE;CELL;…" under the given property headers.
func planTable(separator, headers string, rows ...string) (*Plan, error) {
	var meters []catalog.Definition
	for _, m := range csvMeters {
		meters = append(meters, catalog.Definition{MeterBody: m})
	}
	cfg := ingest.Config{Sources: catalog.SourcesOf(meters, func(*catalog.Definition) bool { return true }), Priced: map[string][]string{"asks": {"tier"}}}
	text := "ID;Time;Subject;Type;" + headers
	for i, row := range rows {
		text += fmt.Sprintf("\n%d;2026-04-03;c;%s", i, row)
	}
	b := newBuilder("f", cfg, Options{}, time.Date(2026, 6, 1, 0, 0, 0, 0, time.UTC).UnixNano())
	if err := b.read(strings.NewReader(strings.ReplaceAll(text, ";", separator))); err != nil {
		return nil, err
	}
	return b.finish(), nil
}

func TestTablesAreReadByTheMetersOfEachRow(t *testing.T) {
	for _, c := range []struct{ separator, headers, rows, want, refusal string }{
		{";", "gb", "transfer;1,250", "", "ambiguous"},
		{";", "gb", "disk;1,250 transfer;1,250", "", "line 3: column"},
		{";", "gb", "disk;1,250", "[storage:1250][]", ""},
		{";", "gb", "transfer;1,250 transfer;0,5", "[transfer:1250][] [transfer:500][]", ""},
		{",", "gb", "transfer;1.250", "[transfer:1250][]", ""},
		{"|", "gb", "ask;1.5 transfer;1,250", "", "ambiguous"},
		{";", "gb;zone", "copy;1,250;us", "", "ambiguous"},
		{",", "gb;zone", "copy;1.000;us", "", "ambiguous"},
		{",", "gb;zone", "copy;1.250;eu", "[exact:1250][]", ""},
		{",", "gb;zone", "copy;2;us", "[exact:2000 whole:2][zone:us]", ""},
		{",", "User ID;Operation Type", "seat;bob;remove", "[seats:1][operation_type:remove userId:bob]", ""},
		{",", "userId;Operation Type", "seat;bob;Remove", "", `meter seats needs "add" or "remove"`},
		{",", "Pages;Ink", "job;3;colour", "[pages:3][ink:colour]", ""},
		{",", "Model;Tier", "ask;small;gold", "[asks:1][model:small tier:gold]", ""},
		{",", "gb;Model", "disk;1;small", "[storage:1][]", ""},
		{",", "Value;Zone", "eu_calls;2;eu eu_calls;3;us", "[eu_calls:2][zone:eu]", ""},
		{",", "userId;user_id", "seat;a;b", "", "duplicate column"},
		{",", "Source", "visit;ad", "", `column "Source" is the event's source`},
		{",", "Source;data", `visit;app;"{""source"":""ad""}"`, "[visits:1][source:ad]", ""},
		{",", "Model;data", `ask;a;"{""model"":""b""}"`, "", "sets it, too"},
	} {
		t.Run(c.rows, func(t *testing.T) {
			p, err := planTable(c.separator, c.headers, strings.Fields(c.rows)...)
			if err != nil || c.refusal != "" {
				if err == nil || c.refusal == "" || !strings.Contains(err.Error(), c.refusal) {
					t.Errorf("got error %v, want %q", err, c.refusal)
				}
				return
			}
			var events []string
			for _, r := range p.records {
				body, err := kind.DecodeImportBody(r.body)
				if err != nil {
					t.Fatal(err)
				}
				if omits := body.Dims[kind.DimOmitted] != ""; omits != (ingest.DecodeStored(r.stored) != nil) {
					t.Errorf("got the dimensions %v and the addendum %q, want one if any are omitted", body.Dims, r.stored)
				}
				delete(body.Dims, kind.DimOmitted)
				events = append(events, strings.ReplaceAll(fmt.Sprintf("%v%v", body.Quantities, body.Dims), "map", ""))
			}
			if got := strings.Join(events, " "); got != c.want {
				t.Errorf("got %s, want %s", got, c.want)
			}
		})
	}
}

func TestUncountedRowsAreReportedAndLeftOut(t *testing.T) {
	p, err := planTable(",", "pages;ink", "job;1;colour", "job;2;Colour", "job;3;")
	if err != nil {
		t.Fatal(err)
	}
	want := `f: line 3: not imported: no meter counts this "job" event; meter pages needs ink=colour (2 of the file's events)`
	if got := strings.Join(p.Warnings, "\n"); p.New() != 1 || p.Uncounted != 2 || got != want {
		t.Errorf("got %d new, %d uncounted and %q, want 1, 2 and %q", p.New(), p.Uncounted, got, want)
	}
}
