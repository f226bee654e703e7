package mask

import (
	"iter"
	"slices"
	"strings"

	"github.com/creto-systems/creto/internal/lazy/regexp"
)

// occurrences yields the offsets of a word.
func occurrences(text, word string) iter.Seq[int] {
	return func(yield func(int) bool) {
		for at := 0; ; at += len(word) {
			i := strings.Index(text[at:], word)
			if at += i; i < 0 || !yield(at) {
				return
			}
		}
	}
}

// A certainty is how sure a name makes it that its value is a credential.
type certainty int

const (
	never    certainty = iota
	ifRandom           // as with "secret", which can also name one
	always
)

var (
	// endings are the last letters of the names that certaintyOf accepts.
	endings = strings.Fields("password passwd passphrase pass pwd token secret key credential credentials auth authorization cookie sig signature")

	alwaysSecret = regexp.MustCompile(`(password|passwd|passphrase|[_.-]pass|^sshpass|[_.-]pwd|authorization|` +
		`(api|secret|access|private|account|license|master|encryption|signing)[_.-]?key|` +
		`(api|access|auth|refresh|bearer|client|bot|session|private|security|webhook)[_.-]?(token|secret))$`)
	maybeSecret = regexp.MustCompile(`(token|secret|credentials?|(^|[_.-])(auth|pwd|cookie|sig)|amz-signature)$`)
	neverSecret = regexp.MustCompile(`^-*(no|ask|prompt|skip)[_-]|(page|next|continuation|sync|idempotency|fencing|public|pub)[_.-]?(token|key)$`)
)

func certaintyOf(name string) certainty {
	lower := strings.ToLower(name)
	isVariable := count(name, isLower) == 0
	switch {
	case !slices.ContainsFunc(endings, func(e string) bool { return strings.HasSuffix(lower, e) }), name == "PWD", neverSecret.MatchString(lower):
		return never
	case alwaysSecret.MatchString(lower), lower == "--token", isVariable && (strings.HasSuffix(name, "TOKEN") || strings.HasSuffix(name, "SECRET")):
		return always
	case maybeSecret.MatchString(lower), isVariable && strings.HasSuffix(name, "_KEY"):
		return ifRandom
	}
	return never
}

// isSecretMember reports whether the whole value of a JSON member is a credential.
func isSecretMember(name, value string) bool {
	sure := certaintyOf(name)
	isReference := strings.HasPrefix(value, "$") && count(value, isLower) == 0
	isOneLine := len(value) <= maxValue && !strings.Contains(value, "\n")
	isCode := strings.ContainsAny(value, " \t") && strings.ContainsAny(value, ";|&<>()'\"")
	return (sure == always || sure == ifRandom && isRandom(value, isBase64) && !strings.Contains(value, " ")) &&
		isOneLine && !isReference && !isCode && couldBeCredential(value)
}

const (
	maxName = 64
	// maxRescanned is the length of the longest value in which further names are looked for.
	maxRescanned = 256
)

var (
	isBlank = oneOf(" \t")
	// separator matches what is between a name and its value. `NAME= word` runs the word.
	separator = regexp.MustCompile(`^(\\?["']\]?)?([ \t]+(=|:=|=>)[ \t]*|=>[ \t]*|=|:[ \t]*)(\\?["'])?`)
	scheme    = regexp.MustCompile(`^(bearer|basic|token|apikey|bot|negotiate)[ \t]+`)
)

func isInName(c byte) bool { return isWord(c) || c == '-' || c == '.' }

// findNames proposes the values of settings, headers and options whose names say that they are secret.
func (t *source) findNames() {
	for at := 0; at < len(t.text); at++ {
		from := at
		if at = skip(t.text, at, isInName); at-from < len("pwd") || at-from > maxName || at == len(t.text) {
			continue
		}
		if last := t.lower[at-1]; strings.IndexByte("deghlnsty", last) < 0 || from > 0 && t.text[from-1] == '$' {
			continue
		}
		c := candidate{form: asSetting, from: from, name: t.text[from:at]}
		if sure := certaintyOf(c.name); sure != never {
			if end := t.addValueOf(c, sure); end-at > maxRescanned {
				at = end
			}
		}
	}
}

// addValueOf proposes the value that follows a name, and returns how far it has read.
func (t *source) addValueOf(c candidate, sure certainty) (end int) {
	at := c.from + len(c.name)
	between := separator.FindString(t.text[at:min(len(t.text), at+maxName)])
	follows := func(word string) bool { return strings.HasSuffix(t.lower[:c.from], word) }
	if isOption := c.name[0] == '-' && !strings.HasPrefix(c.name, "-D"); isOption || between == "" && (follows("config set ") || follows("configure set ")) {
		if c.form = asOption; between == "" {
			between = t.text[at:skip(t.text, skip(t.text, at, isBlank), oneOf(`"'`))]
			if !strings.ContainsAny(between, " \t") || strings.HasPrefix(t.text[at+len(between):], "-") {
				return end
			}
		}
	}
	if between == "" {
		return end
	}
	start := at + len(between)
	start += len(scheme.FindString(t.lower[start:min(len(t.text), start+maxName)]))
	end = inertEnd(t.text[:min(len(t.text), start+maxValue)], start)
	value, next := t.text[start:end], t.text[end:]
	isPassword := strings.Contains(strings.ToLower(c.name), "pass")
	switch isQuoted := oneOf(`"'`)(between[len(between)-1]); {
	case value == "" && strings.HasPrefix(next, "$"):
	case sure == ifRandom && !isRandom(value, isBase64), !isPassword && len(value) < minRandom && value != "" && count(value, isDigit) == len(value):
		return end
	case c.form == asSetting && !isQuoted && isExpression(c.name, between, value, next):
		return end
	}
	t.add(c, start)
	return end
}

// isExpression reports whether an unquoted value is source code, as in `password = user.password`.
func isExpression(name, between, value, next string) bool {
	if hasPrefix(next, "(", "[") || hasPrefix(value, "=", ":") {
		return true
	}
	isIdentifier := count(value, func(c byte) bool { return isUpper(c) || isLower(c) || c == '_' || c == '.' }) == len(value)
	isSpaced := strings.ContainsAny(between, " \t")
	inList := hasPrefix(next, ", ", ",\n", ")") || isSpaced && hasPrefix(next, ";", "}")
	hasQuotedName := hasPrefix(between, `"`, "'")
	return isIdentifier && (isSpaced && strings.Contains(between, "=") || hasQuotedName || inList && count(name, isLower) > 0)
}

// programRules match the places where a particular program takes a password. The first group is the
// option, and the password follows it.
var programRules = []struct {
	keywords []string
	form     form
	pattern  regexp.Regexp
}{
	{[]string{"mysql", "mariadb"}, asOption, regexp.MustCompile(`\b(?:mysql|mariadb)[\w-]*[ \t](?:[^\n;&|]*?[ \t])??["']?(-p["']?)[^\s"']`)},
	{[]string{"sshpass"}, asOption, regexp.MustCompile(`\bsshpass[ \t]+(-p[ \t]*["']?)`)},
	{[]string{"mongo", " login"}, asOption, regexp.MustCompile(`\b(?:mongo\w*|(?:docker|podman|az|oc|cf|registry) login)[ \t](?:[^\n;&|]*?[ \t])??(-p[ \t=]+["']?)`)},
	{[]string{"sqlcmd"}, asOption, regexp.MustCompile(`\bsqlcmd[ \t](?:[^\n;&|]*?[ \t])??(-P[ \t]*["']?)`)},
	{[]string{"redis-cli", "valkey-cli"}, asOption, regexp.MustCompile(`\b(?:redis|valkey)-cli[ \t](?:[^\n;&|]*?[ \t])??((?:-a|--pass)[ \t]+["']?)`)},
	{[]string{"curl"}, asOption, regexp.MustCompile(`\bcurl[ \t](?:(?:[^\n]|\\\n)*?[ \t])??((?:-[a-zA-Z]*u|--user|--proxy-user)[ \t=]*["']?[\w.@+$-]*:)`)},
	{[]string{"--password-stdin", "--with-token", "sudo -s"}, asOption, regexp.MustCompile(`\b(echo[ \t]+(?:-n[ \t]+)?["']?)[^\s|]+[ \t]*\|[^\n;&|]*(?:--password-stdin|--with-token|sudo -S)`)},
	{[]string{"password '", "identified "}, asSetting, regexp.MustCompile(`(?i)\b((?:password|identified (?:with \w+ )?by) ')`)},
	{[]string{"bearer "}, asSetting, regexp.MustCompile(`(?i)\b(bearer )[\w.~+/-]*\d[\w.~+/-]{7}`)},
}

func (t *source) findPrograms() {
	for _, rule := range programRules {
		if !slices.ContainsFunc(rule.keywords, func(k string) bool { return strings.Contains(t.lower, k) }) {
			continue
		}
		for _, match := range rule.pattern().FindAllStringSubmatchIndex(t.text, -1) {
			t.add(candidate{form: rule.form, from: match[2]}, match[3])
		}
	}
}

// findURLs proposes the passwords in URLs, and records their hosts.
func (t *source) findURLs() {
	for at := range occurrences(t.text, "://") {
		ends := " \t\r\n/\\\"'`<>"
		if strings.HasSuffix(strings.TrimSuffix(t.lower[:at], "s"), "http") { // some database drivers accept these in a password
			ends += "?#"
		}
		start := at + len("://")
		end := skip(t.text, start, func(c byte) bool { return strings.IndexByte(ends, c) < 0 })
		user := strings.LastIndexByte(t.text[start:end], '@')
		host := start + user + 1
		t.hosts = append(t.hosts, span{host, skip(t.text[:end], host, func(c byte) bool { return isInName(c) || c == ':' || c == '%' })})
		if user < 0 {
			continue
		}
		// Without a password, the user can be a token.
		if colon := strings.IndexByte(t.text[start:host], ':'); colon >= 0 || isRandom(t.text[start:host], isAlnum) {
			t.add(candidate{form: inURL, from: start, limit: host - 1}, start+colon+1)
		}
	}
}

// findPrivateKeys proposes the lines of PEM keys. Betterleaks takes everything up to the END line, which
// could hide commands.
func (t *source) findPrivateKeys() {
	for at := range occurrences(t.text, "PRIVATE KEY") {
		at += len("PRIVATE KEY")
		header := keyHeader.FindString(t.text[at:min(len(t.text), at+maxKeyHeader)])
		if header == "" {
			continue
		}
		key := span{start: at + len(header)}
		for at = key.start; ; at += len(lineBreak.FindString(t.text[at:min(len(t.text), at+maxName)])) {
			line := t.text[at:skip(t.text, at, isBase64)]
			if at += len(line); line == "" || count(line, isUpper) <= len(line)/8 {
				break
			}
			key.end = at
		}
		if key.end-key.start >= minRandom {
			t.found = append(t.found, candidate{span: key, from: key.start})
		}
	}
}

const (
	maxKeyHeader = 256
	breaks       = `(?:\s|\\+[nr])*`
)

var (
	keyHeader = regexp.MustCompile(`^(?: BLOCK)?-----` + breaks + `(?:(?:Proc-Type|DEK-Info|Version|Comment): [^\n\\]*` + breaks + `)*`)
	lineBreak = regexp.MustCompile(`^` + breaks)
)
