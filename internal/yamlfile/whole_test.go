package yamlfile

import (
	"strings"
	"testing"
)

type wholeSample struct {
	Name  string            `json:"name" yaml:"name"`
	N     int64             `json:"n" yaml:"n"`
	By    map[string]uint64 `json:"by" yaml:"by"`
	Inner *wholeSample      `json:"inner" yaml:"inner"`
}

func TestWholeNumbersAreReadAsWritten(t *testing.T) {
	for text, want := range map[string]int64{
		"n: 128_000": 128000, "n: -3": -3, "n: 0": 0, "n: 1e3": 1000, "n: 1.5e6": 1500000, "n: 2.0": 2, "n: 0x10": 16,
		"name: &a 5\nn: *a": 5, "inner: &a {n: 7}\n<<: *a": 7,
	} {
		var got wholeSample
		if err := DecodeConfig([]byte(text), &got); err != nil || got.N != want {
			t.Errorf("%q: got %d, %v; want %d", text, got.N, err, want)
		}
	}
	for text, want := range map[string]string{
		"name: a\nn: 128.000":       `line 2: n is "128.000": write a whole number without thousands separators`,
		"n: 1.000.000":              "without thousands separators",
		"by: {a: 200.000}":          `by.a is "200.000"`,
		"n: 1.5":                    "expected a whole number",
		"n: 1e-400":                 "expected a whole number",
		"n: 9007199254740993e0":     "expected a whole number",
		"n: 0100":                   "without leading zeros",
		"name: &a 128.000\nn: *a":   `line 1: n is "128.000"`,
		"<<: {n: 128.000}":          `n is "128.000"`,
		"<<: [{name: a}, {n: 1.5}]": `n is "1.5"`,
		"inner: &a {inner: *a}":     "invalid value",
	} {
		if err := DecodeConfig([]byte(text), new(wholeSample)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: got %v, want %q", text, err, want)
		}
	}
	d, err := Parse([]byte(`{"n": 128.000}`))
	if err != nil {
		t.Fatal(err)
	}
	if err := d.Decode(new(wholeSample)); err == nil || !strings.Contains(err.Error(), `n is "128.000"`) {
		t.Errorf("got %v, want the value", err)
	}
}
