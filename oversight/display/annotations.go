package display

import (
	"fmt"
	"regexp"
	"strings"

	"github.com/cedar-policy/cedar-go"

	"github.com/creto-systems/creto/oversight/amount"
)

// UnitReference starts the memory reference with which a tool declares its amounts. The rest has the
// syntax of @amount.
const UnitReference = "creto:amount:"

const maxToolUnits = 4

var placeholder = regexp.MustCompile(`\{(` + amount.PathSyntax + `)\}`)

// LintAnnotations returns the mistakes in a rule's @amount and @summary.
func LintAnnotations(annotations cedar.Annotations) (problems []string) {
	if text, ok := annotations["amount"]; ok {
		if _, err := amount.ParseUnits(string(text)); err != nil {
			problems = append(problems, "@amount is ignored: "+err.Error())
		}
	}
	if strings.ContainsAny(placeholder.ReplaceAllString(string(annotations["summary"]), ""), "{}") {
		problems = append(problems, `@summary has a brace that encloses no parameter; write "pay {amount} to {payee.name}"`)
	}
	return problems
}

// declarations are what the rules and the tool say about an action's parameters.
type declarations struct {
	phrases []string                 // from @summary, in order of preference
	amounts map[string]amount.Amount // by path
	byAgent bool                     // the amounts come from the tool, so the agent could have chosen them
}

// showsCurrency reports whether the sentence can omit the parameter that has an amount's currency. An
// agent cannot choose that parameter, because words such as "all" are currency codes too.
func (d declarations) showsCurrency(path string) bool {
	from := d.amounts[path].CurrencyFrom
	return from != "" && !strings.Contains(path+from, ".") && (!d.byAgent || from == "currency")
}

// declare reads the declarations, and notes where each unit comes from. A rule with @amount overrides
// everything that the tool declares.
func (s *Summary) declare(r Request, members object) declarations {
	type declared struct {
		amount.Unit
		source string
	}
	d := declarations{amounts: make(map[string]amount.Amount), byAgent: true}
	var all []declared
	for _, rule := range r.Rules {
		var p cedar.Policy
		if !strings.Contains(rule.Text, "@amount") && !strings.Contains(rule.Text, "@summary") || p.UnmarshalCedar([]byte(rule.Text)) != nil {
			continue
		}
		if text := p.Annotations()["summary"]; text != "" {
			d.phrases = append(d.phrases, strings.Split(string(text), "|")...)
		}
		if text, ok := p.Annotations()["amount"]; ok {
			d.byAgent = false
			units, _ := amount.ParseUnits(string(text)) // LintAnnotations reports the error
			for _, u := range units {
				all = append(all, declared{u, "the rule " + Line(rule.ID)})
			}
		}
	}
	for _, reference := range r.Memory {
		if text, ok := strings.CutPrefix(reference, UnitReference); ok && d.byAgent {
			units, err := amount.ParseUnits(text)
			if err != nil {
				s.warn("The agent's unit is ignored: %s.", Excerpt(err.Error(), 200))
			}
			for _, u := range units[:min(len(units), maxToolUnits-len(all))] {
				all = append(all, declared{u, "the agent (unverified)"})
			}
		}
	}
	done := make(map[string]bool)
	for _, one := range all {
		if done[one.Path] || members.At(one.Path) == nil {
			continue
		}
		done[one.Path] = true
		a, problem := one.Read(members)
		for _, other := range all {
			if other.Path != one.Path || problem != "" {
				continue
			}
			if b, _ := other.Read(members); b.Text != a.Text {
				problem = "its declared units disagree"
			}
		}
		if problem == "" && d.byAgent && !a.UsualScale {
			problem = "the agent declared an unusual scale"
		}
		if problem != "" {
			s.warn("%s is shown as written, because %s.", one.Path, problem)
			continue
		}
		d.amounts[one.Path] = a
		s.Notes = append(s.Notes, fmt.Sprintf("%s %s is %s, according to %s.", one.Path, a.Raw, a.Text, one.source))
	}
	return d
}
