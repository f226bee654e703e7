package policy

import (
	"cmp"
	"errors"
	"fmt"
	"strconv"
	"strings"

	"github.com/creto-systems/creto/internal/lazy/regexp"
	"github.com/creto-systems/creto/internal/yamlfile"
	"github.com/creto-systems/creto/nhi/authz"
	"github.com/creto-systems/creto/oversight/kind"
)

// Problem is an error in a policy's files.
type Problem struct {
	File    string // such as HardFile; empty if it concerns no single file
	Line    int    // from 1; 0 if unknown
	Message string
}

// yamlLine matches the position at the start of an error of package yamlfile.
var yamlLine = regexp.MustCompile(`^(?:yaml: )?line (\d+): `)

// Check is Body with the errors of every file, each with its position.
func (s Source) Check(resolve Resolver) (*kind.PublishBody, []Problem) {
	s.HardName, s.SoftName, s.ChainsName, s.TotalsName = HardFile, SoftFile, ChainsFile, TotalsFile
	var problems []Problem
	addYAML := func(file string, err error) {
		if err == nil {
			return
		}
		p := Problem{File: file, Message: err.Error()}
		if m := yamlLine.FindStringSubmatch(p.Message); m != nil {
			p.Line, _ = strconv.Atoi(m[1]) // only digits
			p.Message = p.Message[len(m[0]):]
		}
		problems = append(problems, p)
	}
	addYAML(ChainsFile, checkChains(s.Chains, resolve))
	_, err := EncodeTotals(s.Totals)
	addYAML(TotalsFile, err)

	var b *kind.PublishBody
	if len(problems) > 0 {
		_, err = authz.Compile(authz.Bundle{Hard: []byte(s.Hard), Soft: []byte(s.Soft)})
	} else if b, err = s.Body(resolve); err == nil {
		_, err = b.Encode() // checks the size
	}
	if list, ok := errors.AsType[authz.PolicyErrors](err); ok {
		files := map[string]string{authz.SetHard: HardFile, authz.SetSoft: SoftFile}
		for _, e := range list {
			p := Problem{File: cmp.Or(files[e.Set], e.Set), Line: e.Line, Message: e.Msg}
			if e.ID != "" {
				p.Message = fmt.Sprintf("rule %q: %s", e.ID, e.Msg)
			}
			problems = append(problems, p)
		}
	} else if err != nil {
		problems = append(problems, Problem{Message: err.Error()})
	}
	if len(problems) > 0 {
		return nil, problems
	}
	return b, nil
}

// checkChains returns the first error in a chain file, with the line at which its chain starts.
func checkChains(text string, resolve Resolver) error {
	var file []Chain
	doc, err := yamlfile.ParseConfig([]byte(text), &file, yamlfile.Name("groups"))
	if err != nil {
		return err
	}
	var chains []kind.Chain
	for i, c := range file {
		chain, err := c.Resolve(resolve)
		if err == nil {
			chains = append(chains, chain)
			_, err = kind.EncodeChains(chains)
		}
		if err != nil {
			path := fmt.Sprintf("[%d]", i)
			return errors.New(strings.Replace(doc.ErrorAt(path, err.Error()).Error(), path, fmt.Sprintf("chain %q", c.Name), 1))
		}
	}
	return nil
}
