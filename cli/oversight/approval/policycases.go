package approval

import (
	"cmp"
	"fmt"
	"path/filepath"

	"github.com/spf13/cobra"

	"github.com/creto-systems/creto/cli/cmdenv"
	"github.com/creto-systems/creto/cli/exit"
	"github.com/creto-systems/creto/internal/yamlfile"
	"github.com/creto-systems/creto/oversight/policy"
)

const defaultPolicyDir = "policy"

type testView struct {
	Result   string `json:"result"` // pass or fail
	Name     string `json:"name"`
	Decision string `json:"decision"`
	Failure  string `json:"failure,omitempty" table:"-"`
}

func (v testView) QuietID() string { return v.Result }

func newTestCmd(env *cmdenv.Env) *cobra.Command {
	var files policyFiles
	c := &cobra.Command{
		Use: "test [FILE]", Short: "Test policy files against expected decisions",
		Long: `Run policy tests without a cluster. FILE defaults to policy/tests.yaml, and the policy to the files
beside it. The exit code is 2 if a test fails.

  tests:
    - name: large payments need finance
      operation: pay
      resource: invoice:7
      parameters: {amount: 600000, currency: EUR}
      totals: {paid: 90000}    # optional: running totals before the action
      expect: approval         # allow, confirm (the owner), approval, deny, or error (a rule fails)
      chains: [finance]        # optional: exactly these chains are asked
      rules: [over-5000-euros] # optional: exactly these rules decide

See docs/reference/policies.md for the fields that describe the principal.`,
		Example:     "  creto policy test\n  creto policy test cases.yaml --hard hard.cedar --soft soft.cedar --chains chains.yaml",
		Args:        cmdenv.OptionalArg,
		Annotations: map[string]string{cmdenv.LocalOnly: "1"},
		RunE: func(_ *cobra.Command, args []string) error {
			path := filepath.Join(cmp.Or(files.dir, defaultPolicyDir), policy.TestsFile)
			if len(args) == 1 {
				path = args[0]
			}
			if files == (policyFiles{}) {
				files.dir = filepath.Dir(path)
			}
			return runTests(env, &files, path)
		},
	}
	files.add(c)
	return c
}

func runTests(env *cmdenv.Env, files *policyFiles, path string) error {
	text, err := env.ReadText(path, yamlfile.MaxSize)
	if err != nil {
		return exit.LocalError(fmt.Errorf("read tests: %w", err))
	}
	p, err := files.compile(env, policy.PlaceholderID)
	if err != nil {
		return err
	}
	results, err := p.Test(text)
	if err != nil {
		return exit.LocalError(fmt.Errorf("%s: %w", path, err))
	}
	var rows []testView
	var failures []string
	for _, r := range results {
		row := testView{Result: "pass", Name: r.Name, Decision: string(r.Outcome)}
		if r.Failure != nil {
			row.Result, row.Failure = "fail", fmt.Sprintf("%s: %v", path, r.Failure)
			failures = append(failures, row.Failure)
		}
		rows = append(rows, row)
	}
	if err := cmdenv.PrintList(env, rows); err != nil || len(failures) == 0 {
		return err
	}
	return &exit.Failure{Code: exit.Refused, Err: fmt.Errorf("%d of %d tests failed", len(failures), len(rows)), Hints: failures}
}
