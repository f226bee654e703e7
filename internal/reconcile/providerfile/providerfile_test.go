package providerfile

import (
	"io"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
)

func readAll(text string, zone *time.Location) (*Reader, []Record, error) {
	r, err := Open("f", strings.NewReader(text), zone)
	var records []Record
	for err == nil {
		var record Record
		if record, err = r.Next(); err == nil {
			records = append(records, record)
		}
	}
	if err == io.EOF {
		err = nil
	}
	return r, records, err
}

func TestPlain(t *testing.T) {
	_, got, err := readAll("request_id,time,model,input_tokens,output_tokens,cost\na,2026-03-04T12:00:00+02:00,m,5,6,0.25\n", nil)
	want := []Record{{Line: 2, RequestID: "a", Start: time.Date(2026, 3, 4, 10, 0, 0, 0, time.UTC), Model: "m", HasTokens: true, Input: 5, Output: 6, HasCost: true, Cost: 25e7}}
	if diff := cmp.Diff(want, got); err != nil || diff != "" {
		t.Errorf("got error %v and difference %s", err, diff)
	}
}
