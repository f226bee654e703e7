package table

import (
	"errors"
	"fmt"
	"io"
	"math/big"
	"strings"
	"testing"
	"time"
)

var (
	prices = Options{Columns: []Column{
		{Name: "meter", Required: true},
		{Name: "price", Aliases: []string{"unit_price"}, Type: Number, Required: true},
		{Name: "per", Type: Count},
	}}
	events = Options{HeaderOptional: true, Columns: []Column{
		{Name: "time", Type: Time, Required: true},
		{Name: "n", Type: Count, Required: true},
	}}
)

// readAll returns the wanted values of all rows, separated by spaces, and the notes.
func readAll(text string, o Options) (values, notes string, err error) {
	t, err := NewReader("f.csv", strings.NewReader(text), o)
	if err != nil {
		return "", "", err
	}
	var out []string
	for {
		row, err := t.Next()
		if errors.Is(err, io.EOF) {
			return strings.Join(out, " "), strings.Join(t.Notes(), "\n"), nil
		}
		if err != nil {
			return "", "", err
		}
		for _, c := range o.Columns {
			value := row.Text(c.Name)
			switch {
			case !t.Has(c.Name):
				continue
			case c.Type == Time:
				var at time.Time
				at, err = row.Time(c.Name)
				value = at.Format(time.DateOnly)
			case c.Type != Text:
				value, err = row.Number(c.Name)
			}
			if err != nil {
				return "", "", err
			}
			out = append(out, value)
		}
	}
}

func with(o Options, f Format) Options {
	o.Format = f
	return o
}

func TestRead(t *testing.T) {
	for _, tt := range []struct {
		options          Options
		text, want, note string
	}{
		{prices, "meter,price\na,0.25", "a 0.25", ""},
		{prices, "\ufeffUnit Price ; METER;\r\n0,25; a;\r\n;;\r\n  \r\n", "a 0.25", ""},
		{prices, "sep=;\nmeter;price\na;1", "a 1", ""},
		{prices, "meter\tx\tprice\na\t\t2e-3", "a 0.002", ""},
		{prices, ",meter,price\n0,a,1", "a 1", ""},
		{prices, "The \"new\" list; May, 2026\n\nmeter|price\na|1", "a 1", "line 1: skipped"},
		{prices, "meter,price\na,1\n\ufeffmeter,price\nb,2", "a 1 b 2", ""},
		{prices, "meter,price\na,1.125", "a 1.125", ""},
		{prices, "meter;price\na;1.125\nb;0,5", "a 1125 b 0.5", ""},
		{prices, "meter;price;per\na;5;1.000\nb;0,5;1", "a 5 1000 b 0.5 1", ""},
		{prices, "meter,price,per\na,0.5,\"1,000\"", "a 0.5 1000", ""},
		{prices, "meter;price\na;1\u00a0234,50\nb;1'000", "a 1234.5 b 1000", ""},
		{with(prices, Format{DecimalMark: Comma}), "meter;price;per\na;5;1.000", "a 5 1000", ""},
		{with(prices, Format{DecimalMark: Point}), "meter;price;per\na;5;1.000", "a 5 1", ""},
		{prices, "meter,price\na,0.1\nb,0.2\nTotal,0.3", "a 0.1 b 0.2", "line 4: skipped the total row"},
		{prices, "meter,price\na,1\ntotal,7", "a 1 total 7", ""},
		{events, "time,n\n2026-03-02,4\nTotal:,4", "2026-03-02 4", "line 3: skipped the total row"},
		{events, "who,time,n\nTotal,2026-03-02,4\nTotal,,4", "2026-03-02 4", "line 3"},
		{events, "2026-03-02;4\n2026-03-03;5", "2026-03-02 4 2026-03-03 5", "no header"},
		{events, "time,n\n02/03/2026,\"4,808\"\n13/03/2026,\"1,000\"", "2026-03-02 4808 2026-03-13 1000", ""},
		{with(events, Format{DateOrder: MonthFirst}), "time,n\n02/03/2026,1", "2026-02-03 1", ""},
	} {
		got, notes, err := readAll(tt.text, tt.options)
		if err != nil || got != tt.want || !strings.Contains(notes, tt.note) || tt.note == "" && notes != "" {
			t.Errorf("%q: got %q, notes %q, %v; want %q, notes %q", tt.text, got, notes, err, tt.want, tt.note)
		}
	}
}

func TestErrors(t *testing.T) {
	filler := strings.Repeat("a,1\n", lookaheadRows)
	for _, tt := range []struct {
		options    Options
		text, want string
	}{
		{prices, " \n", "f.csv: the file is empty"},
		{prices, "title\nmeter,cost\na,1", `line 2: the header needs the columns meter, price, but "meter,cost" lacks price`},
		{prices, "meter,price,Unit price\na,1,2", "line 1: duplicate column"},
		{prices, "a,1\nmeter,price\nb,2", `line 1: "a,1" looks like data`},
		{prices, "title\nmeter,price\na,0,25", `line 3: found 3 columns in "a,0,25", but the header has 2`},
		{prices, "meter,price,\na,0,25", "line 2: found 3 columns"},
		{prices, "meter,,price\na,x,1", `line 2: value "x" is in a column that has no header`},
		{prices, "meter,price\n\"a,1\nb,2", "line 2: unclosed or misplaced quote"},
		{prices, "meter,price\na,1\n\"" + strings.Repeat("x", 2*MaxRowSize), "line 3: the row is longer"},
		{prices, "meter,price\na,$5", `f.csv: line 2: column price: "$5" is not a number`},
		{prices, "meter,price\na,", "column price: the value is empty"},
		{prices, "meter;price;per\na;5;1.000", `line 2: column per: ambiguous number: "1.000" is 1 with a decimal point and 1000`},
		{prices, "meter,price,per\na,0.5,1.000", "ambiguous number"},
		{prices, "meter;price\na;1,250", "ambiguous number"},
		{prices, "meter;price\na;1,250\nb;0.5", "ambiguous number"},
		{prices, "meter,price\na,1.125\nb,\"0,5\"", "ambiguous number"},
		{prices, "meter;price\na;0,5\nb;0.5\nc;1.250", "line 4: column price: ambiguous number"},
		{prices, "meter,price\na,1.125\n" + filler + "b,\"0,5\"", "another decimal mark than was assumed for line 2"},
		{with(prices, Format{DecimalMark: Point}), "meter;price\na;0,5", "not a number with a decimal point"},
		{events, "time,n\n02/03/2026,1", `line 2: column time: ambiguous date: "02/03/2026"`},
		{events, "time,n\n02/03/2026,1\n13/03/2026,1\n03/14/2026,1", "ambiguous date"},
		{events, "when,count\n2026-03-02,1", "lacks time, n"},
	} {
		if got, _, err := readAll(tt.text, tt.options); err == nil || !strings.Contains(err.Error(), tt.want) {
			t.Errorf("%.60q: got %.60q, %v; want error %q", tt.text, got, err, tt.want)
		}
	}
}

func TestReadings(t *testing.T) {
	for text, want := range map[string]string{
		"007": "7|7", "-0.0": "0|", "+.5": "0.5|", "0,250": "|0.25", "1,234": "1234|1.234", "1234,567": "|1234.567",
		"1.234.567,8": "|1234567.8", "−1,234.50": "-1234.5|", "1.500E+03": "1500|", "2,5e-3": "|0.0025",
		"1 23": "|", "1,23,456": "|", "1.2.3": "|", "1e999": "|", "NaN": "|", "-": "|", "5%": "|", "1 000,000.5": "|",
	} {
		if point, comma := readings(text); point+"|"+comma != want {
			t.Errorf("%q: got %s|%s, want %s", text, point, comma, want)
		}
	}
}

func TestParseTime(t *testing.T) {
	for want, texts := range map[string][]string{
		"2026-07-31T00:00:00Z": {
			"2026-07-31", "2026/7/31", "31.07.2026", "31/07/2026", "7/31/2026", "31-07-2026", "31 Jul 2026", "July 31, 2026",
			"31-jul-2026", "20260731", "7/31/2026 12:00 AM", "2026-07-31T05:30:00+05:30", "2026-07-30 20:00:00-04",
			"2026-07-31 02:00:00 +0200", "2026-07-31 00:00:00 UTC", "Fri, 31 Jul 2026 00:00:00 GMT", "1785456000", "1785456000000",
		},
		"2026-07-31T13:05:09.25Z": {"2026-07-31t13:05:09.25z", "31.7.2026, 13:05:09,25", "7/31/2026 1:05:09.250\u202fpm", "1785503109.25", "1785503109250000"},
		"2026-03-03T00:00:00Z":    {"3/3/2026"},
	} {
		for _, text := range texts {
			if at, err := ParseTime(text, ""); err != nil || at.Format(time.RFC3339Nano) != want {
				t.Errorf("%q: got %v, %v; want %s", text, at, err, want)
			}
		}
	}
	for _, text := range []string{"", "2026-02-30", "31/07/26", "2026-07-31 24:00", "2026-07-31 13:00 PM", "2026-07-31 09:00 EST", "46234.5", "12", "1/2/2026"} {
		if at, err := ParseTime(text, ""); err == nil {
			t.Errorf("%q: got %v, want an error", text, at)
		}
	}
}

func TestStreams(t *testing.T) {
	input := strings.NewReader("meter,price\n" + strings.Repeat("a,1\n", 20*lookaheadRows))
	if _, err := NewReader("f", input, prices); err != nil || int64(input.Len()) < input.Size()/2 {
		t.Errorf("got %v with %d of %d bytes unread, want most of the input unread", err, input.Len(), input.Size())
	}
}

func FuzzRead(f *testing.F) {
	for _, seed := range []string{"meter;price;per\na;0,5;1.000\nTotal;0,5", "t\ntime,n\n1/2/2026 1:00 PM,\"1,000\"", "1785456000\t1e3"} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, text string) {
		for _, o := range []Options{prices, events} {
			if _, _, err := readAll(text, o); err != nil && !strings.HasPrefix(err.Error(), "f.csv: ") {
				t.Errorf("got %q, want an error that names the file", err)
			}
		}
	})
}

func FuzzReadings(f *testing.F) {
	for _, seed := range []string{"0.25", "-1e-3", "007.500", "1,000"} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, text string) {
		point, _ := readings(text)
		if point == "" {
			return
		}
		got, _ := new(big.Rat).SetString(point)
		if want, ok := new(big.Rat).SetString(text); ok && fmt.Sprint(got) != fmt.Sprint(want) {
			t.Errorf("%q: got %s, want %s", text, point, want)
		}
	})
}
