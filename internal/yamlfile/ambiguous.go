package yamlfile

import (
	"cmp"
	"fmt"
	"strings"

	"go.yaml.in/yaml/v3"
	"golang.org/x/text/unicode/norm"

	"github.com/creto-systems/creto/internal/lazy/regexp"
)

// A flaw is a reason why a string may not be what its author sees or means.
type flaw int

const (
	variable    flaw = iota // ${NAME}
	invisible               // a no-break or zero-width space
	curlyQuoted             // “name”, which YAML reads with the quotes
	dashInID                // eu–west–1
	punctuation             // Sales – EMEA, which may be the real name
	decomposed              // e followed by a combining accent
	fullWidth               // ｔｏｋｅｎｓ, typed with an East Asian input method
	flaws
)

type severity int

const (
	accept severity = iota
	warn
	refuse
)

var severities = map[role][flaws]severity{
	roleName:        {variable: refuse, invisible: refuse, curlyQuoted: refuse, dashInID: refuse, punctuation: warn, decomposed: warn, fullWidth: warn},
	rolePath:        {variable: refuse, invisible: warn, curlyQuoted: refuse, dashInID: warn},
	roleEnvironment: {variable: warn, invisible: warn, curlyQuoted: warn, dashInID: warn},
	roleCommand:     {variable: warn, invisible: warn, curlyQuoted: warn, dashInID: warn},
	roleData:        {invisible: warn, curlyQuoted: warn, dashInID: warn},
	roleText:        {curlyQuoted: warn},
}

const (
	quotes = `‘’‚“”„`
	dashes = `\x{2010}-\x{2015}\x{2212}`
	// No script needs these, unlike joiners, direction marks and the ideographic space.
	blanks = `\x{80}-\x{a0}\x{ad}\x{2000}-\x{200a}\x{2028}\x{2029}\x{202f}\x{205f}\x{2060}\x{feff}`
)

var (
	variableRef = regexp.MustCompile(`(\$\{\{? ?[A-Za-z_][\w.]*(?: ?\}\}?)?)|(?:^|[ :=])(\$(?:HOME|PATH|PWD|USER|[A-Z]+(?:_[A-Z0-9]+)+))\b`)
	blank       = regexp.MustCompile(`[` + blanks + `]`)
	formatting  = regexp.MustCompile(`[\p{Cf}\x{3000}]`)
	otherScript = regexp.MustCompile(`[^\p{Latin}\p{P}\p{Z}\p{C}\p{M}\p{Sc}\p{Sm}\x00-\xff]`) // or an emoji
	// These scripts separate words with a zero-width space.
	unspacedScript = regexp.MustCompile(`[\p{Thai}\p{Lao}\p{Khmer}\p{Myanmar}]`)
	openingQuote   = regexp.MustCompile(`^([“”„])|^([‘’‚]).*[‘’']$`)
	identifier     = regexp.MustCompile(`^[!-~` + dashes + `]*[a-z][!-~` + dashes + `]*$`)
	properName     = regexp.MustCompile(`^[A-Z][a-z]`)
	dash           = regexp.MustCompile(`[` + dashes + `]`)
	typographic    = regexp.MustCompile(`[` + quotes + dashes + `]`)
	wideLetter     = regexp.MustCompile(`[ａ-ｚ]`)
	accent         = regexp.MustCompile(`\p{Mn}`)

	pathLike    = regexp.MustCompile(`(?:files?|dir|directories)(?:\[\d+\])?=|=(?:[/~.]|[A-Za-z]:\\|unix:)|/.*\.(?:pem|key|crt)$`)
	secretKey   = regexp.MustCompile(`(?i)key|token|secret|pass|credential|external_id|url|proxy|env|command|parameters`)
	secretValue = regexp.MustCompile(`://|\w{20}`)

	// thousands matches 20.000 and 1,500, also with a currency or a unit.
	thousands     = regexp.MustCompile(`^(?:[A-Za-z]{3} ?)?[-+]?([1-9]\d{0,2})([.,])(\d{3})(?: ?[A-Za-zµ/]|$)`)
	threeDecimals = regexp.MustCompile(`(?i)BHD|IQD|JOD|KWD|LYD|OMR|TND`)
)

// findFlaws returns the first text that shows each flaw, or "".
func findFlaws(text string, unquoted bool) (found [flaws]string) {
	if !strings.ContainsFunc(text, func(r rune) bool { return r == '$' || r > '~' }) {
		return found
	}
	if m := variableRef.FindStringSubmatch(text); m != nil {
		found[variable] = m[1] + m[2]
	}
	if m := openingQuote.FindStringSubmatch(text); m != nil && unquoted {
		found[curlyQuoted] = m[1] + m[2]
	}
	if identifier.MatchString(text) && !properName.MatchString(text) {
		found[dashInID] = dash.FindString(text)
	}
	found[invisible] = blank.FindString(text)
	if !otherScript.MatchString(text) {
		found[invisible] = cmp.Or(found[invisible], formatting.FindString(text))
		found[punctuation] = typographic.FindString(text)
		found[fullWidth] = wideLetter.FindString(text)
		if !norm.NFC.IsNormalString(text) {
			found[decomposed] = accent.FindString(text)
		}
	} else if strings.Contains(text, "\u200b") && !unspacedScript.MatchString(text) {
		found[invisible] = "\u200b"
	}
	return found
}

// worstFlaw returns the most severe flaw of a string in a role.
func worstFlaw(text string, unquoted bool, r role) (s severity, f flaw, found string) {
	for i, match := range findFlaws(text, unquoted) {
		if level := severities[r][i]; match != "" && level > s {
			s, f, found = level, flaw(i), match
		}
	}
	return s, f, found
}

// explain names a flaw and its fix. It quotes only the text that shows the flaw.
func (f flaw) explain(found string) string {
	char := []rune(found)[0]
	switch f {
	case variable:
		if strings.Contains(found, "{") && !strings.HasSuffix(found, "}") {
			found += "...}" // a default value can be a secret
		}
		return found + " is not expanded; write the value itself"
	case invisible:
		return fmt.Sprintf("%U is a no-break space or an invisible character; type a normal space or delete it", char)
	case curlyQuoted:
		return "the typographic quotes would be part of the value; use straight quotes"
	case fullWidth:
		return fmt.Sprintf("%#U is a full-width letter; type the ASCII letter", char)
	case decomposed:
		return fmt.Sprintf("%U is an accent that is stored apart from its letter; retype the letter", char)
	}
	return fmt.Sprintf("%#U is a typographic dash or quote; type the ASCII character", char)
}

// LintString describes the likely mistake in a string literal of another language, or returns "".
func LintString(literal string) string {
	s, f, found := worstFlaw(literal, true, roleName)
	if s == accept || f == variable && (found != literal || found[1] != '{') { // such as a pattern for shell commands
		return ""
	}
	return f.explain(found)
}

// checkString reports a string that has a second reading. An escape sequence shows that its author
// means the character, so a string in double quotes is judged as it is written.
func (c *checker) checkString(n *yaml.Node, path string, r role) error {
	if r == roleAmount || r == roleCount {
		if err := c.checkNumber(n, path, r); err != nil {
			return err
		}
		r = roleName
	} else if r == roleNameOrPath {
		if r = roleName; pathLike.MatchString(path + "=" + n.Value) {
			r = rolePath
		}
	}
	s, f, found := worstFlaw(n.Value, n.Style == 0, r)
	if s != accept && n.Style&yaml.DoubleQuotedStyle != 0 {
		if sourceSeverity, sourceFlaw, text := worstFlaw(c.doc.source(n), false, r); sourceSeverity <= s {
			s, f, found = sourceSeverity, sourceFlaw, text
		}
	}
	if s == accept {
		return nil
	}
	problem := f.explain(found)
	if f == variable && strings.HasSuffix(path, "_env") {
		return c.report(s, mismatchOfSecret(n, path, found+" is not expanded; write only the variable's name"))
	}
	if f == variable && r == roleEnvironment {
		problem += ", or use pass_env or env_files"
	}
	if f == variable {
		problem += `. To keep this text, put the value in double quotes and write \u0024 for $`
	} else {
		problem += fmt.Sprintf(". To keep the character, put the value in double quotes and write %s for it", escapeRune(found))
	}
	return c.report(s, mismatchOfSecret(n, path, problem))
}

// checkNumber reports a decimal whose point can also be read as a thousands separator.
func (c *checker) checkNumber(n *yaml.Node, path string, r role) error {
	m := thousands.FindStringSubmatch(n.Value)
	if m == nil || threeDecimals.MatchString(n.Value) {
		return nil
	}
	whole, mark, decimals := m[1], m[2], strings.TrimRight(m[3], "0")
	s := warn
	switch counted := r == roleCount || r == roleData; {
	case mark == "," && r != roleData: // the value's own parser refuses it
		return nil
	case counted && decimals == "":
		s = refuse
	case !counted && decimals != "", len(decimals) == 3 && n.Style != 0: // Creto writes "1.125"
		return nil
	}
	problem := fmt.Sprintf("ambiguous number; write %s or %s", strings.TrimSuffix(whole+"."+decimals, "."), whole+m[3])
	if len(decimals) == 3 {
		problem = fmt.Sprintf("ambiguous number; write %s.%s0 or %s", whole, decimals, whole+m[3])
	}
	if r == roleData {
		problem += ", or put text in quotes"
	}
	return c.report(s, mismatch(n, path, problem))
}

// checkUntyped checks a value for which the Go type says nothing.
func (c *checker) checkUntyped(n *yaml.Node, path string, r role) error {
	if n.Kind == yaml.ScalarNode {
		if r == roleData && n.Style == 0 && !strings.ContainsFunc(n.Value, func(r rune) bool { return r > '9' }) {
			return c.checkNumber(n, path, r)
		}
		return c.checkString(n, path, r)
	}
	for i, child := range n.Content {
		at := fmt.Sprintf("%s[%d]", path, i)
		if n.Kind == yaml.MappingNode {
			if at = join(path, n.Content[i-i%2].Value); i%2 == 0 {
				if err := cmp.Or(checkSplitNumber(n, i, path), c.checkKey(child, path, r)); err != nil {
					return err
				}
				continue
			}
		}
		if err := c.checkUntyped(child, at, r); err != nil {
			return err
		}
	}
	return nil
}

// checkKey checks a key that the file's author chooses.
func (c *checker) checkKey(key *yaml.Node, path string, r role) error {
	if r != roleData {
		r = roleName
	}
	return c.checkString(key, "a key in "+cmp.Or(path, "the document"), r)
}

func (c *checker) report(s severity, err error) error {
	if s == refuse && !c.lenient {
		return err
	}
	c.warn(err.Error())
	return nil
}

// mismatchOfSecret is mismatch for a string. It omits a value that may be a secret.
func mismatchOfSecret(n *yaml.Node, path, problem string) error {
	if n.Kind == yaml.ScalarNode && n.Value != "" && mayBeSecret(path, n.Value) {
		return errorAt(n.Line, "%s: %s", cmp.Or(path, "the document"), problem)
	}
	return mismatch(n, path, problem)
}

func mayBeSecret(key, value string) bool {
	if inner, _, joined := strings.Cut(value, ":"); joined { // a key that YAML read as part of the value
		key += " " + inner
	}
	return secretKey.MatchString(key) || secretValue.MatchString(value)
}
