package compat

import (
	"maps"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// A stage is the export of a file by the released CLI, or one verifier's check of that file.
type stage string

const (
	export         stage = "export"
	currentGo      stage = "current Go verifier"
	currentPython  stage = "current Python verifier"
	releasedGo     stage = "released Go verifier"
	releasedPython stage = "released Python verifier"
)

// limits lists what fails with a release: by stage and file, a pattern of the reason. Everything
// else must succeed.
type limits map[stage]map[string]string

const needsNewer = "needs a newer version"

var limitsOfLevel7 = limits{}

var limitsOfLevel6 = limits{
	// It lacks two fields of level 6. On a cluster that is still at that level, it reports tampering.
	releasedPython: {
		"group-approver.creto-approval": "access.person: field 6 .*" + needsNewer,
		"other-programs.creto-approval": "access.person: field 6 .*" + needsNewer,
		"starter.creto-approval":        needsNewer,
		"teammate.creto-approval":       "team.set: field 5 .*" + needsNewer,
	},
}

// Release 0.5 does not know that a team's approvers can vote, so its evidence of their votes lacks
// the leaves that show why.
const unexplainedVote = "(no leaf shows|does not show) why .* the voter"

var limitsOfLevel5 = limits{
	export: {
		"group-approver.creto-approval": "decode access.person: .*unknown field",
		"hosted-tool.creto-call":        "decode call reservation: .*unknown field",
		"other-programs.creto-approval": "decode access.person: .*unknown field",
		"reconciliation":                "decode call reservation: .*unknown field",
		"run.creto-run":                 "unknown flag: --run",
		"run.creto-sandbox":             "decode sample: .*unknown field",
		"sample-approvals":              unexplainedVote,
		"starter.creto-approval":        "decode access.person: .*unknown field",
	},
	currentGo:     {"teammate.creto-approval": "^incomplete: .*export the file again"},
	currentPython: {"teammate.creto-approval": "^incomplete: .*export the file again"},
	releasedGo: {
		"chains.creto-cost":       needsNewer,
		"teammate.creto-approval": "^tampering: .*" + unexplainedVote,
	},
	releasedPython: {"teammate.creto-approval": "^tampering: .*" + unexplainedVote},
}

// failures has the reason for which each file failed a stage, or "" if it passed.
type failures map[string]string

// compare reports the results of a stage that differ from the limits.
func (l limits) compare(t *testing.T, at stage, results failures) {
	t.Helper()
	t.Logf("%s: %d files", at, len(results))
	for _, file := range slices.Sorted(maps.Keys(results)) {
		got := results[file]
		want, limited := l[at][file]
		// No entry can excuse this. A released verifier cannot be changed, so its entries can.
		accused := strings.HasPrefix(got, "tampering:") || strings.HasPrefix(got, "damaged:")
		switch {
		case accused && (at == currentGo || at == currentPython):
			t.Errorf("%s of %s: an honest file got %q", at, file, got)
		case !limited && got != "":
			t.Errorf("%s of %s: got %q, want success", at, file, got)
		case limited && (got == "" || !regexp.MustCompile(want).MatchString(got)):
			t.Errorf("%s of %s: got %q, want a failure with %q", at, file, got, want)
		}
	}
	for file := range l[at] {
		if _, ok := results[file]; !ok {
			t.Errorf("%s: %s has a limit, but was not tried", at, file)
		}
	}
}
