package yamlfile

import (
	"cmp"
	"fmt"
	"strings"

	"go.yaml.in/yaml/v3"
	"golang.org/x/text/unicode/norm"

	"github.com/creto-systems/creto/internal/lazy/regexp"
	"github.com/creto-systems/creto/internal/numeral"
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

// refused lists the flaws that can change a result, by role.
var refused = map[role][]flaw{
	roleName:        {variable, invisible, curlyQuoted, dashInID, punctuation, decomposed, fullWidth},
	roleNameOrPath:  {variable, invisible, curlyQuoted, dashInID, fullWidth},
	rolePath:        {variable, invisible, curlyQuoted, dashInID},
	roleEnvironment: {variable, invisible, curlyQuoted, dashInID},
	roleCommand:     {variable, invisible, curlyQuoted, dashInID},
	roleData:        {invisible, curlyQuoted, dashInID},
	roleText:        {curlyQuoted},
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

// refusedFlaw returns the first flaw of a string that its role refuses. found is "" if there is none.
func refusedFlaw(text string, unquoted bool, r role) (f flaw, found string) {
	all := findFlaws(text, unquoted)
	for _, f := range refused[r] {
		if all[f] != "" {
			return f, all[f]
		}
	}
	return 0, ""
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
	f, found := refusedFlaw(literal, true, roleName)
	if found == "" || f == variable && (found != literal || found[1] != '{') { // such as a pattern for shell commands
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
	} else if r == roleNameOrPath && pathLike.MatchString(path+"="+n.Value) {
		r = rolePath
	}
	f, found := refusedFlaw(n.Value, n.Style == 0, r)
	if found != "" && n.Style&yaml.DoubleQuotedStyle != 0 {
		f, found = refusedFlaw(c.doc.source(n), false, r)
	}
	if found == "" || c.lenient {
		return nil
	}
	problem := f.explain(found)
	if f == variable && strings.HasSuffix(path, "_env") {
		return mismatchOfSecret(n, path, found+" is not expanded; write only the variable's name")
	}
	if f == variable && r == roleEnvironment {
		problem += ", or use pass_env or env_files"
	}
	if f == variable {
		problem += `. To keep this text, put the value in double quotes and write \u0024 for $`
	} else {
		problem += fmt.Sprintf(". To keep the character, put the value in double quotes and write %s for it", escapeRune(found))
	}
	return mismatchOfSecret(n, path, problem)
}

// checkNumber reports a decimal whose point can also be read as a thousands separator.
func (c *checker) checkNumber(n *yaml.Node, path string, r role) error {
	a := numeral.Find(n.Value)
	counted := r == roleCount || r == roleData
	switch {
	case a == nil, c.lenient:
		return nil
	case a.Comma && r != roleData: // the value's own parser refuses it
		return nil
	case !a.Whole() && (c.decimals || !counted), c.decimals && !counted:
		return nil
	case r == roleData:
		return mismatch(n, path, a.Error()+", or put text in quotes")
	}
	return mismatch(n, path, a.Error())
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
	if r != roleData && r != roleName {
		r = roleNameOrPath
	}
	return c.checkString(key, "a key in "+cmp.Or(path, "the document"), r)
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
