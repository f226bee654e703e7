package creto

import "testing"

func TestEditInPolicyForm(t *testing.T) {
	for _, c := range []struct{ original, suggested, want string }{
		{`{"purpose":"a","rate":0.5}`, `{"purpose_":"<b>","rate":"0.25"}`, `{"purpose":"<b>","rate":0.25}`},
		{`{"purpose":"a","purpose_":1}`, `{"purpose_":"b","purpose__":"1.5"}`, `{"purpose":"b","purpose_":1.5}`},
		{`{"a":[{"n":1}]}`, `{"a":[{"n":"1.5"},{"n":"12345678901234567891"}]}`, `{"a":[{"n":1.5},{"n":12345678901234567891}]}`},
		// These are not in the form that policies read.
		{`{"purpose":"a"}`, `{"purpose":"b","purpose_":"c"}`, `{"purpose":"b","purpose_":"c"}`},
		{`{"purpose":"a","purpose_":"b"}`, `{"purpose_":"c"}`, `{"purpose_":"c"}`},
		{`{"a":"1.5","b":1,"c":1,"d":1}`, `{"a":"2.5","b":"7","c":"true","d":1.50,"e":null}`, `{"a":"2.5","b":"7","c":"true","d":1.50,"e":null}`},
	} {
		if got := fromPolicyForm([]byte(c.suggested), []byte(c.original)); string(got) != c.want {
			t.Errorf("edit of %s to %s: got %s, want %s", c.original, c.suggested, got, c.want)
		}
	}
}
