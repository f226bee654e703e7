package display

import (
	"fmt"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

func TestParametersShowAnyJSON(t *testing.T) {
	long := strings.Repeat("x", 5000) + "end"
	got := Parameters([]byte(`{"":1,"<b>\u202e":1.50,"content":"` + long + `","empty":"","none":null}`))
	want := []Parameter{
		{Name: "&#34;&#34;", Value: JSON("1")},
		{Name: `&#34;&lt;b&gt;\u202e&#34;`, Value: JSON("1.50")},
		{Name: "content", Value: JSON(long), String: true, Size: "1 line, 5003 bytes", Long: true},
		{Name: "empty", Value: JSON(""), String: true},
		{Name: "none", Value: JSON("null")},
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
}

func objectWithMembers(n int) []byte {
	members := make([]string, n)
	for i := range members {
		members[i] = fmt.Sprintf(`"m%03d":%d`, i, i)
	}
	return []byte("{" + strings.Join(members, ",") + "}")
}

func TestManyParametersAreOneValue(t *testing.T) {
	got := Parameters(objectWithMembers(300))
	if len(got) != 1 || got[0].Name != "(300 parameters)" || got[0].Size == "" || !strings.Contains(string(got[0].Value), "m299") {
		t.Errorf("got %.200v, want one long value with every member", got)
	}
}

func TestAbbreviateMarksOmissions(t *testing.T) {
	got := Abbreviate([]byte(`{"a: 1":2,"content":"` + strings.Repeat("é", 100) + `","path":"/etc/hosts"}`))
	want := []string{`"a: 1": 2`, `content: "` + strings.Repeat("é", 59) + "… (83 more bytes)", `path: "/etc/hosts"`}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
	if got := Abbreviate(objectWithMembers(20)); len(got) != 13 || got[12] != "… (8 more parameters)" {
		t.Errorf("got %q, want 12 members and the number of the rest", got)
	}
}

func TestIndentKeepsDeepValuesSmall(t *testing.T) {
	deep := strings.Repeat("[", 200) + strings.Repeat("0,", 10_000) + "0" + strings.Repeat("]", 200)
	if got := Indent([]byte(deep)); got != deep {
		t.Errorf("got %d bytes, want the %d of the input", len(got), len(deep))
	}
	if got, want := Indent([]byte(`{"a":["[,"]}`)), "{\n  \"a\": [\n    \"[,\"\n  ]\n}"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestNestedLinesGetTheirOwnRows(t *testing.T) {
	got := Parameters([]byte(`{"edits":[{"diff":"-a\n+b","n":[1]}],"order":20261226}`))
	want := []Parameter{
		{Name: "edits[0] › diff", Value: Code("-a\n+b", Diff), String: true, Block: true, Size: "2 lines, 5 bytes"},
		{Name: "edits[0] › n", Value: JSON("[\n  1\n]")},
		{Name: "order", Value: `<bdi dir="ltr">20261226</bdi>`},
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
}
