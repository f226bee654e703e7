package yamlfile

import (
	"bytes"
	"encoding/json"
	"errors"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/creto-systems/creto/internal/textfile"
)

func TestRoundTripKeepsDigitsAndStrings(t *testing.T) {
	const want = `{"price":0.1000000000000000000001,"limit":9007199254740993,"list":["1","true","a: b\n\u0001",true,null],"empty":{}}`
	text, err := Marshal(json.RawMessage(want))
	if err != nil || !bytes.HasPrefix(text, []byte("price: ")) {
		t.Fatalf("Marshal = %s, %v; want block-style YAML", text, err)
	}
	if got, err := ToJSON(text); err != nil || string(got) != want {
		t.Errorf("got %s, %v; want %s", got, err, want)
	}
}

func TestToJSONErrors(t *testing.T) {
	for text, want := range map[string]string{
		"":                "empty",
		"a: 1\n---\nb: 2": "more than one",
		"a: &x 1\nb: *x":  "line 2: YAML aliases",
	} {
		if _, err := ToJSON([]byte(text)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: got %v, want %q", text, err, want)
		}
	}
}

type sample struct {
	Name  string            `json:"name" yaml:"name"`
	At    time.Time         `json:"at" yaml:"at"`
	On    bool              `json:"on" yaml:"on"`
	Wait  time.Duration     `json:"-" yaml:"wait"`
	Tags  map[string]string `json:"tags" yaml:"tags"`
	Items []struct {
		Limit *uint8 `json:"limit" yaml:"limit"`
	} `json:"items" yaml:"items"`
}

func decode(text string) (s sample, err error) {
	d, err := Parse([]byte(text))
	if err == nil {
		err = d.Decode(&s)
	}
	return s, err
}

func TestDecode(t *testing.T) {
	want := sample{Name: "3.10", At: time.Date(2026, 5, 1, 0, 0, 0, 0, time.UTC), On: true}
	for _, text := range []string{
		"\ufeffname: 3.10\r\nat: 2026-05-01\r\non: True\r\n---\r\n",
		"{name: '3.10', at: 2026-05-01 02:00:00+02:00, on: true}",
		"\ufeff" + `{"Name": "3.10", "at": "2026-04-30T19:00:00-0500", "on": true, "tags": null}`,
	} {
		if got, err := decode(text); err != nil || !reflect.DeepEqual(got, want) {
			t.Errorf("%q: got %+v, %v; want %+v", text, got, err, want)
		}
	}
}

func TestDecodeErrors(t *testing.T) {
	for text, want := range map[string]string{
		"items:\n- limit: 1,000":               `line 2: items[0].limit is "1,000": write a whole number without thousands separators`,
		"items:\n- {limit: 1,000}":             `line 2: items[0].limit is "1,000": write numbers with a decimal point`,
		"items:\n- limit: 1.5":                 `line 2: items[0].limit is "1.5": expected a whole number from 0 to 255`,
		"items:\n- limt: 1":                    `line 2: unknown key "limt" in items[0]; the keys are limit`,
		"items: 3":                             `line 1: items is "3": expected a list`,
		"- a":                                  "line 1: the document is a list: expected keys with values",
		"name: [a]":                            "line 1: name is a list: expected a single value",
		"on: maybe":                            `on is "maybe": expected true or false`,
		"at: 01/02/2026":                       `at is "01/02/2026": expected an unambiguous date`,
		"name: a\nname: b":                     "line 2: duplicate key name, first used in line 1",
		"name:\u00a0a\non: true":               "line 1: invalid YAML in \"name:\\u00a0a\": replace the no-break space",
		"tags:\n\ta: b":                        "line 2: invalid YAML in \"\\ta: b\": indent with spaces",
		"```yaml\nname: a\n```":                "remove the Markdown code fence",
		"name: a\nname2: Zo\xeb":               "line 2: the file is not UTF-8 text",
		"{\"name\": \"a\",\n\"items\": \"x\"}": `line 2: items is "x": expected a list`,
	} {
		_, err := decode(text)
		for _, err := range []error{err, DecodeConfig([]byte(text), new(sample))} {
			if err == nil || !strings.Contains(err.Error(), want) {
				t.Errorf("%q: got %v, want %q", text, err, want)
			}
		}
	}
	if _, err := decode("{\"name\": \"a\",\n“on”: true}"); err == nil || !strings.Contains(err.Error(), "line 2: invalid JSON") || !strings.Contains(err.Error(), "U+201C") {
		t.Errorf("got %v, want the line and the character", err)
	}
}

func TestDecodeConfig(t *testing.T) {
	var got sample
	if err := DecodeConfig([]byte("name: &n a\ntags: {x: *n}\nwait: 90s"), &got); err != nil || got.Tags["x"] != "a" || got.Wait != 90*time.Second {
		t.Errorf("got %+v, %v; want the alias and the duration", got, err)
	}
	if err := DecodeConfig([]byte("wait: 90"), &got); err == nil || !strings.Contains(err.Error(), "expected a duration with a unit") {
		t.Errorf("got %v, want an error about the unit", err)
	}
}

func FuzzDecode(f *testing.F) {
	for _, seed := range []string{"name: a\nitems: [{limit: 1,0}]", `{"at": "2026-05-01"}`, "name: &a b\non: *a", "---\n---\n", "? [a]\n: b"} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, text string) {
		_, err := decode(text)
		for _, err := range []error{err, DecodeConfig([]byte(text), new(sample))} {
			if err != nil && !errors.As(err, new(*textfile.Error)) {
				t.Errorf("got %T: %v, want a *textfile.Error", err, err)
			}
		}
	})
}

// ToJSON converts one YAML or JSON document to JSON.
func ToJSON(text []byte) ([]byte, error) {
	d, err := Parse(text)
	if err != nil {
		return nil, err
	}
	return d.JSON()
}
