package mask

import (
	"cmp"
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
	never          certainty = iota
	ifRandom                 // as with "secret", which can also name one
	ifPasswordLike           // as with "require_password", which is usually a switch
	always
)

func (sure certainty) accepts(value string) bool {
	return sure == always || sure == ifPasswordLike && looksLikePassword(value) || sure == ifRandom && isRandom(value, isBase64)
}

var (
	// endings are the last letters of the names that certaintyOf accepts.
	endings = strings.Fields("password passwd passphrase pass passin passout pwd pw token secret key credential credentials auth authorization cookie sig signature")

	alwaysSecret = regexp.MustCompile(`(password|passwd|passphrase|[_.-]pass|^sshpass|(store|key)pass|^-pass(in|out)|[_.-]pwd|authorization|` +
		`(api|secret|access|private|account|license|master|encryption|signing)[_.-]?key|` +
		`(api|access|auth|refresh|bearer|client|bot|session|private|security|webhook)[_.-]?(token|secret))$`)
	// maybePassword matches short names, and names that start with a verb.
	maybePassword = regexp.MustCompile(`^pass$|[_.-]pw$|(^|[_.-])(requires?|use|allow|enable|disable|has|is|needs?|check|verify|show|reset|change|rotate|expire|remove|delete)[_-]?(\w+[_-])?passw(or)?d$`)
	maybeSecret   = regexp.MustCompile(`(token|secret|credentials?|(^|[_.-])(auth|pwd|cookie|sig)|amz-signature)$`)
	neverSecret   = regexp.MustCompile(`^-*(no|ask|prompt|skip)[_-]|(page|next|continuation|sync|idempotency|fencing|public|pub)[_.-]?(token|key)$`)
)

func certaintyOf(name string) certainty {
	lower := strings.ToLower(name)
	isVariable := count(name, isLower) == 0
	switch {
	case !slices.ContainsFunc(endings, func(e string) bool { return strings.HasSuffix(lower, e) }), name == "PWD", neverSecret.MatchString(lower):
		return never
	case name == "PASS":
		return always
	case maybePassword.MatchString(lower):
		return ifPasswordLike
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
	return sure.accepts(value) && (sure == always || !strings.Contains(value, " ")) &&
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
	// valueField matches what is between them in a pair of fields, as in a Kubernetes manifest.
	valueField = regexp.MustCompile(`^["']?,?\s+["']?value["']?(:[ \t]*|=)["']?|^","value":"`)
	// setCommand matches a command whose next words are a name and its value.
	setCommand = regexp.MustCompile(`((config|configure|npm) set|setx) (\S*:)?$`)
	scheme     = regexp.MustCompile(`^((bearer|basic|token|apikey|bot|negotiate)[ \t]+|pass:)`)
)

func isInName(c byte) bool { return isWord(c) || c == '-' || c == '.' }

// findNames proposes the values of settings, headers and options whose names say that they are secret.
func (t *source) findNames() {
	for at := 0; at < len(t.text); at++ {
		from := at
		if at = skip(t.text, at, isInName); at-from < len("pwd") || at-from > maxName || at == len(t.text) {
			continue
		}
		if last := t.lower[at-1]; strings.IndexByte("deghlnstwy", last) < 0 || from > 0 && t.text[from-1] == '$' {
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

// separatorAfter returns what is between a name and its value, or nothing if it has none. It sets the form.
func (t *source) separatorAfter(c *candidate) string {
	at := c.from + len(c.name)
	after, before := t.text[at:min(len(t.text), at+maxName)], t.before(c.from)
	between := cmp.Or(separator.FindString(after), valueField.FindString(after))
	if strings.HasSuffix(before, "<") && after[0] == '>' && strings.Contains(t.text[at:min(len(t.text), at+maxPassword)], "</"+c.name) {
		return ">"
	}
	isOption := c.name[0] == '-' && !strings.HasPrefix(c.name, "-D")
	if isOption || between == "" && strings.Contains(before, "set") && setCommand.MatchString(before[max(0, len(before)-2*maxName):]) {
		if c.form = asOption; between == "" {
			between = t.text[at:skip(t.text, skip(t.text, at, isBlank), oneOf(`"'`))]
			if !strings.ContainsAny(between, " \t") || strings.HasPrefix(t.text[at+len(between):], "-") {
				return ""
			}
		}
	}
	if isTestResult := c.name == "PASS" && strings.HasPrefix(between, ":"); isTestResult {
		return ""
	}
	return between
}

// addValueOf proposes the value that follows a name, and returns how far it has read.
func (t *source) addValueOf(c candidate, sure certainty) (end int) {
	between := t.separatorAfter(&c)
	if between == "" {
		return end
	}
	start := c.from + len(c.name) + len(between)
	start += len(scheme.FindString(t.lower[start:min(len(t.text), start+maxName)]))
	end = inertEnd(t.text[:min(len(t.text), start+maxValue)], start)
	last := between[len(between)-1]
	isQuoted := oneOf(`"'>`)(last) && !strings.HasSuffix(between, "=>")
	if c.form == asOption {
		if _, prompts := argumentsOf(t.before(c.from), promptsForPassword); prompts && isBlank(between[0]) {
			sure = min(sure, ifPasswordLike)
		}
	} else if delimiters := t.delimitersAt(c.from); delimiters != "" {
		sure = min(sure, ifPasswordLike)
		c.limit = skip(t.text[:min(len(t.text), start+maxValue)], start, func(c byte) bool { return c > ' ' && !oneOf(delimiters)(c) })
	} else if last != '\'' && strings.Contains(between, "=") && t.isColumn(c.from) {
		if !isQuoted {
			return end
		}
		sure = min(sure, ifPasswordLike) // double quotes enclose a column, or a string in MySQL
	}
	c.span = span{start, min(end, cmp.Or(c.limit, end))}
	valueEnd := t.scrambledEnd(&c, len(t.text))
	value, next := t.text[start:valueEnd], t.text[valueEnd:]
	isPassword := strings.Contains(strings.ToLower(c.name), "pass") && c.name != "PASS"
	switch {
	case c.end == start && strings.HasPrefix(t.text[start:], "$"):
	case !sure.accepts(value), !isPassword && len(value) < minRandom && value != "" && count(value, isDigit) == len(value):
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
	{[]string{"ldap"}, asOption, regexp.MustCompile(`\bldap[a-z]+[ \t](?:[^\n;&|]*?[ \t])??(-w[ \t]*["']?)`)},
	{[]string{"smb", "rpcclient"}, asOption, regexp.MustCompile(`\b(?:smb[a-z]+|rpcclient)[ \t](?:[^\n;&|]*?[ \t])??((?:-U|--user)[ \t=]*["']?[\w.@/\\-]+%)`)},
	{[]string{"sqlplus", "sqlldr", "expdp", "impdp", "rman "}, asSetting, regexp.MustCompile(`\b(?:sqlplus|sqlldr|expdp|impdp|rman target)[ \t]+(?:-\w+[ \t]+)*["']?((?:userid=)?[\w#]+/)`)},
	{[]string{"gh secret set"}, asOption, regexp.MustCompile(`\bgh secret set[ \t](?:[^\n;&|]*?[ \t])??((?:-b|--body)[ \t=]+["']?)`)},
	{[]string{"-securestring"}, asOption, regexp.MustCompile(`(?i)\b(ConvertTo-SecureString[ \t]+(?:-String[ \t]+)?["'])`)},
	{[]string{"chpasswd"}, asSetting, regexp.MustCompile(`\becho[ \t]+(?:-n[ \t]+)?["']?([\w.$-]+:)\S+?[ \t]*\|[ \t]*(?:sudo[ \t]+)?chpasswd\b`)},
	{[]string{"chpasswd"}, asSetting, regexp.MustCompile(`\bchpasswd[ \t]*<<<[ \t]*["']?([\w.$-]+:)`)},
	// A session cookie, a line of .netrc and a line of .pgpass:
	{[]string{" -b ", "cookie"}, asSetting, regexp.MustCompile(`(?i)(?: -b |--cookie[ =]|cookie: ?)["']?(?:[\w.-]+=[^\s;"']*; ?)*?([\w.-]*(?:sess|sid|token|jwt)[\w.-]*=)`)},
	{[]string{"machine "}, asSetting, regexp.MustCompile(`\bmachine \S+\s+login \S+\s+(password[ \t]+)`)},
	{[]string{":543", ":6432:", ":*:", "pgpass"}, asSetting, regexp.MustCompile(`(?m)(?:^|["']|echo )([\w.*-]+:(?:\d{4,5}|\*):[a-zA-Z_*][\w-]*:[a-zA-Z_*][\w.@-]*:)[^\s:]+(?:\r?$|["']| >)`)},
	{[]string{"password '", "identified "}, asSetting, regexp.MustCompile(`(?i)\b((?:password|identified (?:with \w+ )?by) ')`)},
	{[]string{"bearer "}, asSetting, regexp.MustCompile(`(?i)\b(bearer )[\w.~+/-]*\d[\w.~+/-]{7}`)},
}

func (t *source) findPrograms() {
	for _, rule := range programRules {
		if !slices.ContainsFunc(rule.keywords, func(k string) bool { return strings.Contains(t.lower, k) }) {
			continue
		}
		for _, match := range rule.pattern().FindAllStringSubmatchIndex(t.text, -1) {
			c := candidate{form: rule.form, from: match[2]}
			if isOracleLogin := t.text[match[3]-1] == '/'; isOracleLogin { // the database follows the password
				c.limit = skip(t.text[:min(len(t.text), match[3]+maxValue)], match[3], func(c byte) bool { return c > ' ' && c != '@' })
			}
			t.add(c, match[3])
		}
	}
}

// loginWithSlash matches a user and a password with a slash. The text before the slash is not a number,
// so they cannot be a host, a port and a path.
var loginWithSlash = regexp.MustCompile(`^[\w-]*:\d*[a-zA-Z+][\w+=!-]*[/?#][\w+=!/?#-]*@`)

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
		if user < 0 {
			if login := loginWithSlash.FindString(t.text[start:min(len(t.text), start+maxPassword)]); login != "" {
				user = len(login) - 1
				end = skip(t.text, start+len(login), func(c byte) bool { return strings.IndexByte(ends, c) < 0 })
			}
		}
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
