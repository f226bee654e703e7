//go:build linux

package company

import (
	"archive/zip"
	"encoding/csv"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/creto-systems/creto/test/internal/expect"
)

// controlRecord: an auditor with only a login gets the record of the whole story, from the CLI and from
// the console. It still verifies after an approver was erased, and fails without one of its rows.
func controlRecord(t *testing.T, c *company) {
	author, approver := c.hireInto(t, "rhea", "research"), c.hireInto(t, "remy", "research")
	auditor := c.hireInto(t, "aiko", "audit")
	approver.signIn(t)
	author.login(t)
	session := author.runClaude(t)
	session.dir = author.home
	request := session.wantWaits(t, forcePush)
	approver.decide(t, request, "approve")
	session.wantRuns(t, forcePush)

	auditor.login(t)
	auditor.write(t, "trust.txt", readFile(t, c.operator.path("cluster/trust.txt")))
	verify := func(dir string) {
		t.Helper()
		wantText(t, auditor.creto(t, "verify", dir, "--trust", "trust.txt"), "PASS", "the record is incomplete", "restore")
		wantText(t, auditor.runPythonVerifier(t, "--trust", "trust.txt", dir).stdout, "PASS")
	}
	approvedBy := func(name string) string {
		return fmt.Sprintf(`^%s\|research\|%s\|%s\|approved\|%s\|executed$`, request, address(author.name), regexp.QuoteMeta(forcePush), name)
	}
	const columns = "request team person arguments decision decided_by outcome"
	wantText(t, auditor.creto(t, "audit", "controls", "--out", "record"), "research had the supervision record for ")
	verify("record")
	wantRows(t, auditor.path("record/approvals.csv"), columns, approvedBy(address(approver.name)), `\|denied\|mia@example.com\|denied$`)
	wantRows(t, auditor.path("record/approvals.csv"), "request directory", "^"+request+`\|.`)
	wantRows(t, auditor.path("record/approvals.csv"), "arguments", `^raise by [\d.]+ USD \(period: \w+\) until 2`)
	wantRows(t, auditor.path("record/periods.csv"), "team supervision duration set_by", `^research\|record\|[\d.]+m?s\|platform-lead@example.com$`)
	wantRows(t, auditor.path("record/changes.csv"), "author weakens", `^platform-lead@example.com\|lowered supervision, left the rule$`)
	wantRows(t, auditor.path("record/gaps.csv"), "type agent", `^hook_missing\|cleo-agent$`, `^restore\|$`)

	c.directory.deactivate(t, approver)
	c.operator.authority.creto(t, "erase", "subject", approver.id, "--as", "keys/authority/authority.key")
	auditor.signIn(t)
	expect.Eventually(t, "a page without the erased name", func() error {
		if page := auditor.browser.Get(t, c.console("/record")).Body; strings.Contains(page, address(approver.name)) || !strings.Contains(page, approver.id) {
			return fmt.Errorf("the page has the name, or lacks the ID %s", approver.id)
		}
		return nil
	})
	download := auditor.browser.Get(t, c.console("/record/download")).Body
	archive, err := zip.NewReader(strings.NewReader(download), int64(len(download)))
	expect.NoError(t, err)
	expect.NoError(t, os.CopyFS(auditor.path("console"), archive))
	dir := "console/" + find(t, archive.File[0].Name, `^(controls-.+)/`)
	verify(dir)
	wantRows(t, auditor.path(dir+"/approvals.csv"), columns, approvedBy(approver.id))

	table := readFile(t, auditor.path("record/approvals.csv"))
	auditor.write(t, "record/approvals.csv", table[:strings.LastIndex(table, `"`+request+`"`)])
	if r := auditor.try(t, "verify", "record", "--trust", "trust.txt"); r.code == 0 {
		t.Errorf("want a failure without the last row:\n%s", r)
	}
	if r := author.try(t, "audit", "controls", "--out", "record"); r.code == 0 {
		t.Errorf("want the engineer refused:\n%s", r)
	}
}

// wantRows requires a row for each pattern. A row is the cells of the columns, joined by "|".
func wantRows(t *testing.T, path, columns string, patterns ...string) {
	t.Helper()
	rows := readRows(t, path, columns)
	for _, pattern := range patterns {
		if !slices.ContainsFunc(rows, regexp.MustCompile(pattern).MatchString) {
			t.Errorf("%s has no row like %s:\n%s", path, pattern, strings.Join(rows, "\n"))
		}
	}
}

// wantOnlyRows requires exactly these rows, in this order, among those that match a filter.
func wantOnlyRows(t *testing.T, path, columns, filter string, want ...string) {
	t.Helper()
	matches := regexp.MustCompile(filter).MatchString
	got := slices.DeleteFunc(readRows(t, path, columns), func(row string) bool { return !matches(row) })
	if !slices.Equal(got, want) {
		t.Errorf("%s has the rows:\n%s\nwant:\n%s", path, strings.Join(got, "\n"), strings.Join(want, "\n"))
	}
}

func readRows(t *testing.T, path, columns string) (rows []string) {
	t.Helper()
	table, err := csv.NewReader(strings.NewReader(strings.TrimPrefix(readFile(t, path), "\ufeff"))).ReadAll()
	expect.NoError(t, err)
	for _, row := range table[1:] {
		var cells []string
		for column := range strings.FieldsSeq(columns) {
			cells = append(cells, row[slices.Index(table[0], column)])
		}
		rows = append(rows, strings.Join(cells, "|"))
	}
	return rows
}
