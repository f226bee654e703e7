package usageimport

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/creto-systems/creto/meter/catalog"
	"github.com/creto-systems/creto/meter/ingest"
	"github.com/creto-systems/creto/meter/kind"
)

func readText(text string) (*builder, error) {
	meters := []catalog.Definition{{MeterBody: kind.MeterBody{Name: "stored", Aggregation: kind.Sum, Kind: "store", Property: "disk.sizeGB", Scale: 1, Negative: true}}}
	cfg := ingest.Config{Sources: catalog.SourcesOf(meters, func(*catalog.Definition) bool { return true })}
	b := newBuilder("f", cfg, Options{}, time.Date(2026, 6, 1, 0, 0, 0, 0, time.UTC).UnixNano())
	return b, b.read(strings.NewReader(text))
}

const (
	lagoEvent   = `{"transaction_id":"t1","external_subscription_id":"s","code":"store","timestamp":1772366400,"properties":{"disk":{"sizeGB":-1.5}}}`
	listedEvent = `{"lago_id":"x","transaction_id":"t1","external_subscription_id":"s","code":"store","timestamp":"2026-03-01T12:00:00.000Z","precise_total_amount_cents":null,"properties":{"disk":{"sizeGB":"-1.5"}}}`
	cloudEvent  = `{"specversion":"1.0","id":"t1","source":"app","type":"store","subject":"s","time":"2026-03-01T13:00:00+01:00","data":{"disk":{"sizeGB":-1.5}}}`
)

// sameEvent has one event in every form, by the format that its key has.
var sameEvent = map[ingest.Format][]string{
	ingest.Lago: {
		lagoEvent,
		"\ufeff" + `{"event":` + lagoEvent + "}\r\n",
		"[" + lagoEvent + "]",
		lagoEvent + "\n\n" + lagoEvent + "\n",
		`{"events":[` + listedEvent + `],"meta":{"next_page":2}}{"events":[]}`,
		"Transaction ID;code;timestamp;external_subscription_id;disk.sizeGB\nt1;store;1772366400;s;-1,5\n",
	},
	ingest.CloudEvents: {
		cloudEvent,
		`[{"event":` + cloudEvent + `,"ingestedAt":"2026-03-02T00:00:00Z"}]`,
		"id,source,type,time,subject,data\n" + `t1,app,store,2026-03-01 12:00,s,"{""disk"":{""sizeGB"":-1.5}}"`,
	},
}

func TestEveryFormGivesTheSameImport(t *testing.T) {
	for format, files := range sameEvent {
		key := (&ingest.Event{Format: format, ID: "t1", Source: "app", Subject: "s"}).Key()
		for _, text := range files {
			b, err := readText(text)
			if err != nil || len(b.records) != 1 {
				t.Fatalf("%s: got %d events, %v, want one", text, len(b.records), err)
			}
			got, err := kind.DecodeImportBody(b.records[0].body)
			if err != nil {
				t.Fatal(err)
			}
			want := &kind.ImportBody{Key: got.Key, Time: 1772366400e9, Quantities: map[string]uint64{"stored": 0}, Dims: map[string]string{"creto.negative.stored": "15"}}
			if diff := cmp.Diff(want, got); diff != "" || fmt.Sprintf("%x", got.Key[:]) != key {
				t.Errorf("%s: got key %x, want %s; body (-want +got):\n%s", text, got.Key[:], key, diff)
			}
		}
	}
}

const header = "id,type,time,subject,value\n"

var badFiles = map[string]string{
	"[]":                                                            "f: the file has no events",
	"[\n" + lagoEvent + ",\n7]":                                     `f: line 3: "7" is not a JSON object`,
	"[\n" + lagoEvent + ",\n":                                       "the JSON is incomplete",
	"[\n" + lagoEvent:                                               "f: line 2: the JSON is incomplete",
	lagoEvent + "\n{\"a\":1}":                                       "f: line 2: expected a CloudEvent",
	lagoEvent + "\n\n{oops}":                                        "f: line 3: invalid character",
	lagoEvent + "\n7":                                               "f: line 2: expected an event",
	`{"events":{}}`:                                                 `f: line 1: "events" must be an array`,
	header + "1,messages,2026-03-01,s,1.000":                        "ambiguous",
	header + "1,messages,01/02/2026,s,1":                            "ambiguous",
	header + "1,messages,2026-07-01,s,1":                            "f: line 2: the event's time, 2026-07-01T00:00:00Z, is in the future",
	header + "1,mesages,2026-03-01,s,1":                             `f: line 2: no meter reads event type "mesages"`,
	header + "1,messages,2026-03-01,s,-1":                           "does not accept negative amounts",
	header + "1,messages,2026-03-01,s,":                             `f: line 2: property "value" is missing`,
	header + "1,messages,2026-03-01,,1":                             "f: line 2: the event has no subject",
	"id,type,time\n1,messages,2026-03-01":                           "f: line 1: the header needs the column subject",
	header + "1,messages,2026-03-01,s,1\n1,messages,2026-03-01,s,2": `f: line 3: ID "1" belongs to a different event in line 2`,
	strings.Replace(lagoEvent, `"timestamp":1772366400,`, "", 1):    "f: line 1: the event has no time",
}

func TestBadFilesAreRefusedWithLineAndCause(t *testing.T) {
	check := func(text, want string) {
		if _, err := readText(text); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%.200s: got %v, want an error with %q", text, err, want)
		}
	}
	for text, want := range badFiles {
		check(text, want)
	}
	check(`{"a":"`+strings.Repeat("x", 2*maxEventSize)+`"}`, "f: line 1: an event is larger than")
}

func TestAListCanBeLargerThanAnEvent(t *testing.T) {
	const n = 4
	b, err := readText(`{"events":[` + strings.Repeat(lagoEvent+","+strings.Repeat(" ", maxEventSize/2), n) + lagoEvent + "]}")
	if err != nil || b.Events != n+1 || b.Duplicates != n {
		t.Errorf("got %d events with %d duplicates, %v, want %d with %d", b.Events, b.Duplicates, err, n+1, n)
	}
}

func FuzzRead(f *testing.F) {
	for _, files := range sameEvent {
		for _, text := range files {
			f.Add(text)
		}
	}
	for text := range badFiles {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		b, err := readText(text)
		if err != nil && !strings.HasPrefix(err.Error(), "f:") {
			t.Errorf("got %v, want an error that names the file", err)
		}
		if err == nil && len(b.records)+b.Duplicates != b.Events {
			t.Errorf("got %d records and %d duplicates of %d events", len(b.records), b.Duplicates, b.Events)
		}
	})
}
