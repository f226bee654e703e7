package policy

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/creto-systems/creto/internal/yamlfile"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/callerteam"
	"github.com/creto-systems/creto/nhi/registry"
)

// testCase is one entry of a test file.
type testCase struct {
	Name       string         `json:"name"`
	Operation  string         `json:"operation"`
	Resource   string         `json:"resource"`
	Parameters map[string]any `json:"parameters"`
	Ancestors  []nhi.ID       `json:"ancestors"`

	Origin map[string]string `json:"origin"`
	Totals map[string]int64  `json:"totals"` // before the action

	Principal  nhi.ID `json:"principal"`
	Type       string `json:"type"`
	RootHuman  nhi.ID `json:"root_human"`
	Purpose    string `json:"purpose"`
	ChainDepth uint8  `json:"chain_depth"`

	Team        nhi.ID `json:"team"`
	Supervision string `json:"supervision"` // of the team
	Run         bool   `json:"run"`

	Expect Outcome  `json:"expect"`
	Chains []string `json:"chains"` // compared if present
	Rules  []string `json:"rules"`  // compared if present
}

// TestResult is the result of one test.
type TestResult struct {
	Name    string
	Outcome Outcome
	Failure error // with the line of the expectation; nil if the test passed
}

// Test runs the tests in a YAML file. The error is about the file itself.
func (p *Policy) Test(text []byte) ([]TestResult, error) {
	doc, err := yamlfile.Parse(text)
	if err != nil {
		return nil, err
	}
	var file struct {
		Tests []testCase `json:"tests"`
	}
	if text, err = doc.Conform(&file, yamlfile.Text("name"), yamlfile.Data("parameters", "resource", "purpose")); err != nil {
		return nil, err
	}
	decoder := json.NewDecoder(bytes.NewReader(text))
	decoder.UseNumber() // keeps large integers exact
	if err := decoder.Decode(&file); err != nil {
		return nil, err
	}
	if len(file.Tests) == 0 {
		return nil, errors.New("the file has no tests")
	}
	results := make([]TestResult, len(file.Tests))
	for i, c := range file.Tests {
		errorAt := func(field, problem string) error { return doc.ErrorAt(fmt.Sprintf("tests[%d]%s", i, field), problem) }
		if results[i], err = p.run(c, errorAt); err != nil {
			return nil, err
		}
	}
	return results, nil
}

func (p *Policy) run(c testCase, errorAt func(field, problem string) error) (TestResult, error) {
	if !slices.Contains([]Outcome{Allow, Confirm, Approval, Deny, Error}, c.Expect) {
		return TestResult{}, errorAt(".expect", "use allow, confirm, approval, deny or error")
	}
	who := AnyAgent()
	who.ID = cmp.Or(c.Principal, who.ID)
	who.Chain.Root, who.Chain.Depth, who.Chain.Purpose.Label = cmp.Or(c.RootHuman, who.Chain.Root), int(c.ChainDepth), c.Purpose
	if c.Supervision != "" && !callerteam.ValidSupervision(c.Supervision) {
		return TestResult{}, errorAt(".supervision", "use off, record or enforce")
	}
	who.InRun = c.Run
	who.Team = callerteam.Team{Account: c.Team, Supervision: callerteam.Off}
	switch c.Type {
	case "", "agent":
	case "human", "service":
		who.Type, _ = registry.ParseType(c.Type)
		if c.RootHuman.IsZero() && c.Purpose == "" && c.ChainDepth == 0 {
			who.Chain = nil
		}
	default:
		return TestResult{}, errorAt(".type", "use agent, human or service")
	}
	a := Action{Operation: c.Operation, Resource: c.Resource, Ancestors: c.Ancestors, Origin: c.Origin, Totals: c.Totals, Supervision: c.Supervision}
	if c.Parameters != nil {
		a.Parameters = c.Parameters
	}
	r, err := p.Evaluate(who, a)
	if err != nil {
		return TestResult{}, errorAt("", err.Error())
	}
	result := TestResult{Name: cmp.Or(c.Name, c.Operation+" "+c.Resource), Outcome: r.Outcome}
	differs := func(want, got []string) bool {
		return want != nil && !slices.Equal(slices.Sorted(slices.Values(want)), got)
	}
	switch {
	case r.Outcome != c.Expect:
		result.Failure = errorAt(".expect", fmt.Sprintf("got %s (%s)", r.Outcome, r.Why()))
	case differs(c.Chains, r.Chains):
		result.Failure = errorAt(".chains", fmt.Sprintf("got [%s], want [%s]", join(r.Chains), join(c.Chains)))
	case differs(c.Rules, r.Deciding):
		result.Failure = errorAt(".rules", fmt.Sprintf("got [%s], want [%s]", join(r.Deciding), join(c.Rules)))
	}
	return result, nil
}

func join(list []string) string { return strings.Join(list, ", ") }
