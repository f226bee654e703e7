package trace

import (
	"slices"
	"strings"
	"testing"
	"time"
)

const header = "TIMESTAMP,ContextTokens,GeneratedTokens\n"

func TestRead(t *testing.T) {
	want := []Request{{0, 7000, 30}, {1500 * time.Millisecond, 20, 0}}
	const rows = "2026-05-20 10:00:00,7000,30\n2026-05-20 10:00:01.5000000,20,0\n"
	for name, text := range map[string]string{
		"plain":           header + rows,
		"no header":       rows,
		"total row":       header + rows + "Total,7020,30",
		"newest first":    header + "2026-05-20T10:00:01.5Z,20,0\n2026-05-20T12:00:00+02:00,7000,30",
		"swapped columns": "completion_tokens,model,Prompt tokens,time\n30,m,7000,1779271200000\n0,m,20,1779271201500",
		"spreadsheet":     "\ufeffMay\r\nTIMESTAMP;ContextTokens;GeneratedTokens\r\n20.05.2026 10:00;7 000;30\r\n20.05.2026 10:00:01,5;20;0\r\n;;\r\n",
		"seconds":         header + "5,7000,30\n6.5,20,0",
	} {
		if got, _, err := Read("t.csv", strings.NewReader(text), Options{MaxRequests: 2}); err != nil || !slices.Equal(got, want) {
			t.Errorf("%s: got %v, %v; want %v", name, got, err, want)
		}
	}
	if got, _, err := Read("t.csv", strings.NewReader(header+rows), Options{First: 1}); err != nil || !slices.Equal(got, want[:1]) {
		t.Errorf("first row: got %v, %v; want %v", got, err, want[:1])
	}
}

func TestReadErrors(t *testing.T) {
	for text, want := range map[string]string{
		header:                                "no requests",
		"time,total,cost\n2026-05-20,1,1":     "lacks ContextTokens, GeneratedTokens",
		header + "2026-05-20,1":               "line 2: found 2 columns",
		header + "2026-05-20,-1,1":            `column ContextTokens: "-1" is not a whole number`,
		header + "2026-05-20,1.5,1":           `"1.5" is not a whole number`,
		header + "2026-05-20,1,1099511627777": "column GeneratedTokens",
		header + "yesterday,1,1":              `"yesterday" is not a valid date`,
		header + "2026-05-20,1,1\n,1,1":       "line 3: column TIMESTAMP: the value is empty",
		header + "0,1,1\n2026-05-20,1,1":      "not a number of seconds",
		header + "0,1,1\n1,1,1\n2,1,1":        "line 4: the trace has more than 2 requests",
	} {
		if got, _, err := Read("t.csv", strings.NewReader(text), Options{MaxRequests: 2}); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: got %v, %v; want error %q", text, got, err, want)
		}
	}
}

func FuzzRead(f *testing.F) {
	f.Add(header + "2023-11-16 18:17:03.9799600,4808,10\r\n2001-01-01,1,1\r\n")
	f.Add("3;1;1\n0,5;2;2\n")
	f.Fuzz(func(t *testing.T, text string) {
		requests, _, err := Read("t.csv", strings.NewReader(text), Options{})
		for i, r := range requests {
			if i == 0 && r.After != 0 || i > 0 && r.After < requests[i-1].After {
				t.Errorf("request %d is at %s, want ascending times from 0", i, r.After)
			}
		}
		if err == nil && len(requests) == 0 {
			t.Error("got no requests and no error")
		}
	})
}
