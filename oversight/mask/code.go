package mask

import (
	"slices"
	"strings"

	"github.com/creto-systems/creto/internal/lazy/regexp"
)

// This file recognizes code, in which name=value usually says what to do.

// maxContext is how many bytes before a name are read to tell where it is.
const maxContext = 256

func (t *source) before(at int) string { return t.lower[max(0, at-maxContext):at] }

// patternTools take a program or a regular expression as an argument.
var patternTools = strings.Fields("sed gsed awk gawk perl grep egrep rg jq yq")

func isPatternTool(word string) bool { return slices.Contains(patternTools, word) }

// promptsForPassword reports whether a program's --password takes a value only after an equals sign.
func promptsForPassword(program string) bool {
	return hasPrefix(program, "mysql", "mariadb", "pg_") || slices.Contains(postgresClients, program)
}

var postgresClients = strings.Fields("psql createdb createuser dropdb dropuser reindexdb vacuumdb")

// argumentsOf returns the text since the last mention of a program, if its command has not ended.
func argumentsOf(before string, isProgram func(string) bool) (arguments string, ok bool) {
	var quote byte
	for at := 0; at < len(before); at++ {
		if end := skip(before, at, isInName); end > at {
			if quote == 0 && end < len(before) && isBlank(before[end]) && isProgram(before[at:end]) {
				arguments, ok = before[end:], true
			}
			at = end - 1
			continue
		}
		switch c := before[at]; {
		case !ok:
		case c == '\\':
			at++
		case c == quote:
			quote = 0
		case quote != 0:
		case c == '"' || c == '\'':
			quote = c
		case oneOf(";&|\n")(c):
			arguments, ok = "", false
		}
	}
	return arguments, ok
}

var substituteCommand = regexp.MustCompile(`(?:^|[^a-z])s([^a-z0-9\s])`)

// delimitersAt returns the characters that end a value in a path or a pattern. Elsewhere it returns none.
func (t *source) delimitersAt(from int) (delimiters string) {
	before := t.before(from)
	if arguments, ok := argumentsOf(before, isPatternTool); ok {
		for _, match := range substituteCommand().FindAllStringSubmatch(arguments, -1) {
			delimiters += match[1]
		}
		return delimiters + "/"
	}
	word := before[strings.LastIndexAny(before, " \t\n\"'?&;,#\\>")+1:]
	isKey, isLogin := strings.HasSuffix(word, ":"), strings.HasSuffix(word, "://") // a key is as in //host/:_authToken
	if strings.Contains(word, "/") && !isKey && !isLogin {
		return "/"
	}
	return ""
}

var (
	sqlStatement  = regexp.MustCompile(`\b(update\s[^;]*\sset|delete\s+from|select|(insert|merge)\s+into)\s[^;&]*$`)
	sqlConnective = regexp.MustCompile(`((^|\s)(select|set|update|where|having|on|and|or|not|when)\s|[,(])\s*["\x60]?$`)
)

// isColumn reports whether the name at an offset starts an expression of a SQL statement.
func (t *source) isColumn(from int) bool {
	const maxConnective = 48
	before := t.before(from)
	mayBeSQL := slices.ContainsFunc([]string{"update", "delete", "select", "into"}, func(k string) bool { return strings.Contains(before, k) })
	return mayBeSQL && sqlConnective.MatchString(before[max(0, len(before)-maxConnective):]) && sqlStatement.MatchString(before)
}

var sigilAssignment = regexp.MustCompile(`(?im)(?:^|[;{])[ \t]*(\$(?:(env):)?([a-z]\w*)[ \t]*=[ \t]*)(?:["']|\$null\b)`)

// withShellAssignments rewrites PowerShell's `$env:NAME = "x"` and `$name = "x"` as `NAME="x"`, and keeps
// the offsets of the values. Bash would run the variable, so one that the text can set stays as it is.
func withShellAssignments(text string) string {
	if !strings.Contains(text, "$") || !strings.Contains(text, "=") {
		return text
	}
	matches := sigilAssignment().FindAllStringSubmatchIndex(text, -1)
	if matches == nil {
		return text
	}
	t, rewritten, canBeSet := newSource(text), []byte(text), make(map[string]bool)
	for _, m := range matches {
		name := text[m[6]:m[7]]
		variable := name
		if m[4] >= 0 {
			variable = text[m[4]:m[5]]
		}
		if _, known := canBeSet[variable]; !known {
			isBare := func(at int) bool { return at == 0 || !oneOf("$.-")(text[at-1]) }
			canBeSet[variable] = count(variable, isLower) == 0 || slices.ContainsFunc(t.mentionsOf(variable), isBare)
		}
		if !canBeSet[variable] {
			copy(rewritten[m[2]:], strings.Repeat(" ", m[3]-m[2]-len(name)-1)+name+"=")
		}
	}
	return string(rewritten)
}
