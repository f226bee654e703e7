package spec

import (
	"fmt"
	"strings"
	"testing"
)

func TestTwoAdminsKey(t *testing.T) {
	for _, c := range []struct{ admins, value, problem, note string }{
		{admins: "ada, bob, cleo", value: "true"},
		{admins: "ada", value: "false"},
		{admins: "ada, bob", value: "true", note: "add a third"},
		{admins: "ada", value: "true", problem: "at least two people"},
		{admins: "ada, bob, cleo", value: "", problem: "write true or false"},
		{admins: "ada, bob, cleo", value: "maybe", problem: "two_admins"},
	} {
		text := fmt.Sprintf("url: https://creto.example.org\nhosts: [10.0.0.1]\nadmins: [%s]\ntwo_admins: %s\n", c.admins, c.value)
		f, err := Load(writeTestFile(t.TempDir(), "creto.yaml", text))
		if (err != nil) != (c.problem != "") || err != nil && !strings.Contains(err.Error(), c.problem) {
			t.Errorf("%+v: got the error %v", c, err)
		}
		if err != nil {
			continue
		}
		if len(f.Warnings) > 0 {
			t.Errorf("%+v: got the warnings %q, which --strict refuses", c, f.Warnings)
		}
		notes, err := Check(t.Context(), f, nil, false)
		if err != nil {
			t.Fatal(err)
		}
		if got := strings.Join(notes, "\n"); (got == "") != (c.note == "") || !strings.Contains(got, c.note) {
			t.Errorf("%+v: got the notes %q", c, got)
		}
	}
}
