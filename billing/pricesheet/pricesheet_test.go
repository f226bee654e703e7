package pricesheet

import (
	"fmt"
	"strings"
	"testing"

	"github.com/creto-systems/creto/internal/table"
)

// summary lists each charge as ID=price of one unit, then the unit.
func summary(l *List) string {
	var out []string
	for _, c := range l.Charges {
		out = append(out, fmt.Sprintf("%s=%s%s", c.ID, unitPrice(c.Tiers[0]), c.Unit))
	}
	return strings.Join(out, ", ")
}

func TestRead(t *testing.T) {
	for _, tt := range []struct {
		options          Options
		text, want, note string
	}{
		{Options{}, "meter;price\nmessages;0,75", "messages=0.75, any other messages=0.75", ""},
		{Options{}, "meter,price,per\naudio_seconds,3,60", "audio_seconds=0.05s, any other audio_seconds=0.05s", ""},
		{Options{}, "meter,price,per,unit\ngpu_seconds,3,1000,seconds", "gpu_seconds=0.003s, any other gpu_seconds=0.003s", ""},
		{Options{}, "meter,price,unit\nstorage,2,GB", "storage=2GB, any other storage=2GB", ""},
		{Options{}, "meter,price,unit\nsandbox_cpu_ns,2,s", "sandbox_cpu_ns=2s, any other sandbox_cpu_ns=2s", ""},
		{Options{}, "meter,Model,price,Comment\nimages,a,1,old\nimages,b,3,", "images a=1, images b=3, any other images=3", `ignored the column "Comment"`},
		{Options{}, "meter,model,price\nimages,e\u0301,1", "images e\u0301=1, any other images=1", "decomposed accents"},
		{Options{Dimensions: []string{"region"}}, "meter,Region,price\nimages,eu,1", "images eu=1, any other images=1", ""},
		{Options{Dimensions: []string{"unit"}}, "meter,sku,unit,price\nimages,7,icu,1", "images icu=1, any other images=1", `ignored the column "sku"`},
		{Options{Currency: "EUR"}, "meter,price,currency\nimages,1,eur", "images=1, any other images=1", ""},
		{Options{Format: table.Format{DecimalMark: table.Comma}}, "meter;price;per\nimages;4;2.000", "images=0.002, any other images=0.002", ""},
	} {
		l, err := Read("p.csv", strings.NewReader(tt.text), tt.options)
		if err != nil {
			t.Errorf("%q: %v", tt.text, err)
			continue
		}
		notes := strings.Join(l.Notes, "\n")
		if got := summary(l); got != tt.want || !strings.Contains(notes, tt.note) || tt.note == "" && notes != "" {
			t.Errorf("%q: got %s with notes %q, want %s with %q", tt.text, got, notes, tt.want, tt.note)
		}
	}
}

func TestReadErrors(t *testing.T) {
	for text, want := range map[string]string{
		"meter,price":                                  "no rows",
		"meter;price;per\nimages;4;2.000":              `p.csv: line 2: column per: ambiguous number: "2.000"`,
		"meter,price,per\nimages,4,0":                  `column per: "0" is not above zero`,
		"meter,price\nimages,-4":                       `column price: "-4" is negative`,
		"meter,price\nImages,4":                        `"Images" is not a meter name`,
		"meter,price\nimages,4\n\nimages,5":            `line 4: "images" already has a price in line 2`,
		"meter,price,currency\nimages,4,EUR":           `the row is in "EUR", but the book is in USD`,
		"meter,price,unit\ngpu_seconds,4,hour":         `"hour" is not the unit of meter gpu_seconds`,
		"meter,price,per\ngpu_seconds,4,1000":          "add a column unit with the value s",
		"meter,model,price\nimages,a\u200b,4":          "invisible character",
		"meter,price\nsandbox_cpu_ns,2":                "line 2: column price: it can be per second or per nanosecond",
		"meter,Region,price\nimages,eu,1":              `line 1: the column "Region" can select usage or be a remark`,
		"meter,model,price,unit\nm,a,1,GB\nm,b,1,TB\n": `line 3: column unit: "TB" differs from "GB" in line 2`,
	} {
		if _, err := Read("p.csv", strings.NewReader(text), Options{Currency: "USD"}); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: got %v, want %q", text, err, want)
		}
	}
}

func FuzzRead(f *testing.F) {
	f.Add("meter;model;price;per;unit\ngpu_seconds;a;0,5;1.000;s\nm;;1e3;;\n")
	f.Fuzz(func(t *testing.T, text string) {
		l, err := Read("p.csv", strings.NewReader(text), Options{})
		if err == nil && !l.Charges[len(l.Charges)-1].Ceiling {
			t.Errorf("got %s, want a ceiling at the end", summary(l))
		}
	})
}
