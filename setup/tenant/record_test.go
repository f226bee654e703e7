package tenant

import (
	"slices"
	"testing"

	"github.com/creto-systems/creto/setup/spec"
)

func TestRecordFindsWhatAWorkstationWouldUndo(t *testing.T) {
	const key = spec.FileInput + "key_file"
	type files = map[string]string
	r := new(record)
	for i, applied := range []files{
		{key: "old", "budget": "5", "teams.sales": "1"},
		{key: "new", "budget": "5"},
	} {
		r.Inputs = nextInputs(r.Inputs, "a", applied)
		r.setTime(int64(i + 1))
	}
	for name, test := range map[string]struct {
		workstation string
		files       files
		revision    int64
		want        []string
	}{
		"files that are behind":     {"b", files{key: "old", "budget": "6", "teams.sales": "1"}, 1, []string{"teams.sales", key}},
		"copied files, and an edit": {"b", files{key: "new", "budget": "6", "teams.new": "1"}, 1, nil},
		"a current state, old key":  {"b", files{key: "old", "budget": "5"}, 2, []string{key}},
		"going back on an own edit": {"a", files{key: "old", "budget": "5"}, 2, nil},
		"no state, the same files":  {"b", files{key: "new", "budget": "5"}, 0, nil},
		"no state, different files": {"b", files{key: "new", "budget": "6", "teams.new": "1"}, 0, []string{"budget", "teams.new"}},
	} {
		if got := r.missedBy(test.workstation, test.files, test.revision); !slices.Equal(got, test.want) {
			t.Errorf("%s: got %q, want %q", name, got, test.want)
		}
	}
}

func TestRecordFindsARevert(t *testing.T) {
	r := new(record)
	for _, budget := range []string{"5", "6"} {
		r.Inputs = nextInputs(r.Inputs, "a", map[string]string{"budget": budget})
	}
	for _, test := range []struct {
		workstation, budget string
		want                int
	}{{"b", "5", 1}, {"b", "6", 0}, {"b", "7", 0}, {"a", "5", 0}} {
		if got := r.revertedBy(test.workstation, map[string]string{"budget": test.budget}); len(got) != test.want {
			t.Errorf("%+v: got %q", test, got)
		}
	}
}
