package audit

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/creto-systems/creto/evidence"
	"github.com/creto-systems/creto/ledger/verify"
)

// level6Fixture has every kind and role that releases 0.5 and 0.6 derive differently.
func level6Fixture(t *testing.T) *fixture {
	f := newFixture(t)
	f.ledger.Level = 6
	newRoles := []byte{7, 16, 17}
	f.add("policy.publish", body{1: "permit (principal, action, resource);"})
	f.add("team.set", body{1: f.owner, 2: "off", 3: []string{"leads"}})
	f.add("team.set", body{1: f.owner, 2: "record"}, refused(verify.OutcomeUnauthorized))
	f.add("access.group_roles", body{1: []body{{1: "fin", 2: newRoles}}})
	f.add("access.accept_agent", body{1: f.owner, 2: f.bot})
	f.add("access.role_token", body{1: f.owner, 3: newRoles})
	f.add("access.profile", body{1: f.owner})
	f.add("access.rules", body{1: []body{{1: "eng", 4: newRoles}}})
	f.add("admin.role.set", body{1: f.owner, 2: newRoles})
	f.add("admin.read_token.add", body{3: newRoles})
	f.add("approval.standing", body{1: f.owner, standingAlways: true}) // for format v3
	return f
}

// The digests are those of the directories that the programs of the two releases built from this log.
func TestDirectoriesOfBothReleases(t *testing.T) {
	checkFrozen(t, "testdata/release05", &Builder{format: formatV3, release05: true, Warn: func(string) {}}, "config-changes")
	checkFrozen(t, "testdata/release06", &Builder{format: formatV3}, "config-changes")
}

func (f *fixture) buildAs05(m Manifest) string {
	dir := filepath.Join(f.TempDir(), "out")
	must((&Builder{Trust: f.trust(), Export: f.export(), format: formatV3, release05: true}).Build(f.Context(), m, dir))
	return dir
}

func omittedKinds(s *Summary) (kinds []string) {
	for _, row := range s.Omitted {
		kinds = append(kinds, row.Kind)
	}
	return kinds
}

func TestRowsThatRelease05Omits(t *testing.T) {
	f := level6Fixture(t)
	for name, c := range map[string]struct {
		manifest Manifest
		omitted  []string
	}{
		"pack":     {packOfAll(), []string{"team.set", "access.group_roles", "access.accept_agent"}},
		"all":      {population("all"), []string{"team.set", "access.group_roles", "access.accept_agent"}},
		"config":   {population("config-changes"), []string{"team.set"}},
		"teams":    {population("config-changes", "team.set"), []string{"team.set"}},
		"access":   {population("access-changes"), []string{"access.group_roles", "access.accept_agent"}},
		"policies": {population("config-changes", "policy.publish"), nil},
		"refusals": {population("refusals"), nil},
	} {
		res := must(Verify(t.Context(), f.buildAs05(c.manifest), f.trust(), evidence.Options{}))
		equal(t, name, omittedKinds(res.Audit), c.omitted...)

		current, _ := f.build(c.manifest)
		if got := must(Verify(t.Context(), current, f.trust(), evidence.Options{})).Audit; got.Release05 {
			t.Errorf("%s: a current directory counts as one of release 0.5", name)
		}
	}
}

func TestReportOfRelease05(t *testing.T) {
	f := level6Fixture(t)
	res := must(Verify(t.Context(), f.buildAs05(population("config-changes")), f.trust(), evidence.Options{}))
	text := evidence.Verified{Report: res.Report, Audit: res.Audit}.Text()
	for _, want := range []string{"rows listed below: 1", "omitted by release 0.5: entry 3 ", "supervision: off", "is complete by the lists of release 0.5"} {
		if !strings.Contains(text, want) {
			t.Errorf("the report lacks %q:\n%s", want, text)
		}
	}
}

func TestSampleOfRelease05KeepsItsPopulation(t *testing.T) {
	f := level6Fixture(t)
	rows := f.buildAs05(population("config-changes"))
	sample := filepath.Join(t.TempDir(), "sample")
	var warning string
	must((&Builder{Trust: f.trust(), Warn: func(text string) { warning = text }}).Sample(t.Context(), rows, 5, "seed", sample))
	if !strings.Contains(warning, "release 0.5") {
		t.Errorf("got the warning %q, want one about release 0.5", warning)
	}
	equal(t, "sampled kinds", column(sample, "sample.csv", "kind"), "policy.publish")
	equal(t, "omitted kinds", omittedKinds(must(Verify(t.Context(), sample, f.trust(), evidence.Options{})).Audit), "team.set")
}

func TestEditedRowsFailForBothReleases(t *testing.T) {
	const name = "entries/config-changes.csv"
	f := level6Fixture(t)
	without := func(kind string) func(string) string {
		return func(text string) (kept string) {
			for line := range strings.Lines(text) {
				if !strings.Contains(line, ","+kind+",") {
					kept += line
				}
			}
			return kept
		}
	}
	edited := func(text string) string { return strings.Replace(text, "permit", "forbid", 1) }
	current, _ := f.build(packOfAll())
	old := f.buildAs05(packOfAll())
	for what, c := range map[string]struct {
		dir  string
		edit func(string) string
	}{
		"current, without the team":   {current, without("team.set")},
		"current, edited":             {current, edited},
		"current, with a list of 0.5": {current, func(string) string { return readText(old, name) }},
		"0.5, without the policy":     {old, without("policy.publish")},
		"0.5, edited":                 {old, edited},
	} {
		path := filepath.Join(c.dir, name)
		intact := readText(c.dir, name)
		check(t, os.WriteFile(path, []byte(c.edit(intact)), 0o600))
		got, ok := errors.AsType[*verify.Failure](f.verify(c.dir))
		if !ok || got.Class != verify.ClassDamaged || got.ExitCode != verify.ExitMalformed || !strings.Contains(got.Detail, name) {
			t.Errorf("%s: got %v, want that %s is damaged", what, got, name)
		}
		check(t, os.WriteFile(path, []byte(intact), 0o600))
	}
}
