package numeral

import (
	"fmt"
	"strings"
	"testing"
)

func TestCheck(t *testing.T) {
	for text, want := range map[string]string{
		"1.250": "write 1.25 or 1250", "20.000USD": "write 20 or 20000", "1.125 USD / month": "write 1.1250 or 1125",
		"+EUR 5.000": "write 5 or 5000", "3.600s/day": "write 3.6 or 3600", " 1.500 ": "write 1.5 or 1500",
		"1.25": "", "0.125": "", "1.1250": "", "1000.125": "", "1250": "", "5.000KWD/day": "", "1,250": "", "": "",
	} {
		if err := Check(text); (err == nil) != (want == "") || err != nil && !strings.HasSuffix(err.Error(), want) {
			t.Errorf("%q: got %v, want %q", text, err, want)
		}
	}
}

func FuzzAdviceHasOneReading(f *testing.F) {
	f.Add("1.125 USD/day")
	f.Add("EUR 20.000")
	f.Fuzz(func(t *testing.T, text string) {
		if a := Find(text); a != nil && (Find(a.Decimal) != nil || Find(a.Thousands) != nil) {
			t.Errorf("%q: got the ambiguous advice %v", text, a)
		}
		if err := Check(Clarify(text)); err != nil {
			t.Errorf("%q: got %v after Clarify", text, err)
		}
	})
}

func ExampleClarify() {
	fmt.Println(Clarify("1.125 USD"), Clarify("1.25 USD"))
	// Output: 1.1250 USD 1.25 USD
}
