package toolinput

import (
	"path"
	"slices"
	"strings"

	"github.com/creto-systems/creto/internal/lazy/regexp"
)

// This file finds commands in the code that a call gives to an interpreter. A string counts only if the
// code can run it, because agents also use such code to edit files that mention commands.

// Classes of functions, as patterns for [matches]. They are in lower case.
const (
	launchers = "system|*::system|*popen*|subprocess|exec|execsync|execfile*|execa*|execl*|execv*|*spawn*|shell_exec|passthru|" +
		"proc_open|*subprocess_*|getoutput|getstatusoutput|check_call|check_output|open3::*|process::*|command|sh"
	sqlFunctions = "exec|execute*|exec_*|*query*|$execute*|db::*|do|run|sql"
	// codeFunctions take more code of the same language.
	codeFunctions = "eval|exec"
)

// commandFunctions has the functions whose arguments are those of a command.
var commandFunctions = []struct{ names, command string }{
	{"artisan::call|artisan::queue", "artisan"},
	{"call_command", "manage.py"},
	{"rake::task", "rake"},
	{"rmtree|remove_tree|rm_r|rm_rf|rmsync", "rm -r"},
}

var (
	// codeOption matches the option before code in the same argument.
	codeOption = regexp.MustCompile(`^(--[\w-]+=|-[A-Za-z])`)
	sqlStart   = regexp.MustCompile(`(?i)^\s*(alter|begin|delete|drop|set|truncate|update)\b`)
	graphQL    = regexp.MustCompile(`^\s*(\{|query\b|mutation\b)`)
)

// languageOf returns the language of the code that a program may take. isConsole means that the code runs
// in an application, with its database.
func languageOf(program string, args []string) (l language, isConsole, ok bool) {
	switch {
	case matches("python*|pypy*|ipython*", program):
		return python, hasArgument(args, "*manage.py") && hasArgument(args, "shell|shell_plus"), true
	case matches("manage.py|django-admin", program):
		return python, true, hasSubcommand(args, "shell|shell_plus")
	case matches("node|nodejs|bun|deno|tsx|ts-node", program):
		return javaScript, false, true
	case matches("ruby|irb|perl", program):
		return rubyOrPerl, false, true
	case program == "rails":
		return rubyOrPerl, true, hasSubcommand(args, "runner|r|console|c")
	case program == "php":
		return php, false, true
	case matches("artisan|sail", program):
		return php, true, hasSubcommand(args, "tinker")
	}
	return language{}, false, false
}

// inline scans the code of an interpreter. It reads each argument and the input as code, so it needs no list
// of options: a file name or a number has no string in it.
func (s *scan) inline(program string, args []string, input string) {
	l, isConsole, ok := languageOf(program, args)
	if !ok {
		return
	}
	// The code runs in another process.
	defer func(dir string) { s.dir = dir }(s.dir)
	s.withOwnVariables(func() {
		for _, arg := range args {
			if isOption(arg) {
				arg = arg[len(codeOption.FindString(arg)):]
			}
			s.source(l, arg, isConsole)
		}
		s.source(l, input, isConsole)
	})
}

// abilities are what the names in some code show that it can do.
type abilities struct {
	launches, queries bool
	methods           []string // of HTTP requests
}

func abilitiesOf(tokens []token) (a abilities) {
	seen := make(map[token]bool)
	for _, t := range tokens {
		if t.kind == markToken || len(t.text) > maxNameBytes || seen[t] {
			continue
		}
		seen[t] = true
		name := strings.ToLower(t.text)
		if t.kind == nameToken {
			a.launches = a.launches || matches(launchers, name)
			a.queries = a.queries || matches(sqlFunctions, name)
		}
		method := strings.ToUpper(name[strings.LastIndexByte(name, ':')+1:]) // Http::patch
		if matches(writeMethods, method) && !slices.Contains(a.methods, method) {
			a.methods = append(a.methods, method)
		}
	}
	return a
}

// source scans one piece of code.
func (s *scan) source(l language, code string, isConsole bool) {
	s.depth++
	defer func() { s.depth-- }()
	if !isConsole && !strings.ContainsAny(code, "\"'`([{/|!") || !s.spend(2*len(code)) {
		return
	}
	tokens, unclosed := l.lex(code)
	can := abilitiesOf(tokens)
	if unclosed && can.launches {
		s.malformed(code)
	}
	listed := make([]bool, len(tokens)) // the string is a later word of a list
	for i, t := range tokens {
		switch {
		case t.kind == commandToken:
			s.script(t.text)
		case t.kind == nameToken:
			isMethod := strings.Contains(t.text, "::") || i > 0 && tokens[i-1].isMark(".>")
			s.note(destructiveVerb, isConsole && isMethod && s.spend(128+8*len(t.text)) && isDestructive(t.text))
		case t.kind == stringToken:
			s.note(dataDestroy, can.queries && sqlStart.MatchString(t.text) && destructiveQuery.MatchString(t.text))
			if !listed[i] {
				s.literal(l, calleeOf(tokens[:i]), s.list(tokens[i:], listed[i:]), can, isConsole)
			}
		}
	}
	if len(can.methods) > 0 {
		s.inlineRequests(tokens, can.methods)
	}
}

// calleeOf returns the function whose first argument follows some tokens, in lower case.
func calleeOf(before []token) string {
	for _, t := range slices.Backward(before[max(0, len(before)-4):]) {
		if t.kind == nameToken {
			return strings.ToLower(t.text)
		}
		if !t.isMark("([\n") {
			break
		}
	}
	return ""
}

// list returns the words of the arguments or the array that starts with a string, and marks their strings
// as listed. A word has "$" for each part that the code computes.
func (s *scan) list(tokens []token, listed []bool) (words []string) {
	var word strings.Builder
	depth := 0 // of the brackets within a word
loop:
	for i, t := range tokens {
		switch {
		case !s.spend(1):
			return nil
		case t.isMark("([") && word.Len() > 0:
			depth++
		case depth > 0:
			if t.isMark(")]") {
				depth--
			}
		case t.kind == stringToken:
			word.WriteString(t.text)
			listed[i] = true
		case t.kind == nameToken && i+1 < len(tokens) && tokens[i+1].isMark("=:"): // a named argument
			break loop
		case t.kind == nameToken:
			if isMethod := tokens[i-1].isMark(".") && t.text[0] != '$'; !isMethod {
				word.WriteString("$")
			}
		case t.isMark(","):
			words = append(words, word.String())
			word.Reset()
		case t.isMark("+.*@["), t.isMark("\n") && tokens[i-1].isMark(",+.[\n"):
		default:
			break loop
		}
	}
	words = append(words, word.String())
	return slices.DeleteFunc(words, func(word string) bool { return word == "" })
}

// literal scans a list of words in some code. callee is the function that gets it, if any.
func (s *scan) literal(l language, callee string, words []string, can abilities, isConsole bool) {
	if len(words) == 0 {
		return
	}
	for _, f := range commandFunctions {
		if matches(f.names, callee) {
			s.call(strings.Fields(f.command+" "+words[0]), "")
		}
	}
	if matches(codeFunctions, callee) {
		s.source(l, words[0], isConsole)
	}
	if !can.launches {
		return
	}
	launched := matches(launchers+"|run|call", callee)
	if len(words) > 1 && !strings.ContainsAny(words[0], " \n") && (launched || s.startsCommand(words[0])) {
		if programName(words[0]) == programName(words[1]) { // execv takes the program twice
			words = words[1:]
		}
		s.call(words, "")
		return
	}
	for i, word := range words { // command lines, or one with the arguments after it
		if launched && i == 0 || s.startsCommand(word) {
			s.script(word)
		}
	}
}

// startsCommand reports whether text starts with a program that the scan knows, or with an assignment.
func (s *scan) startsCommand(text string) bool {
	text = strings.TrimSpace(text)
	if end := strings.IndexAny(text, " \n"); end >= 0 {
		text = text[:end]
	}
	if text == "" || len(text) > maxNameBytes || !s.spend(128) {
		return false
	}
	program := programName(text)
	return assignment.MatchString(text) || path.Ext(program) == ".sh" ||
		matches(riskyPrograms(), program) || matches(runners+"|"+interpreters+"|"+downloaders+"|cd|bundle", program)
}

// inlineRequests scans the URLs in code that names the methods of writes. Their bodies are unreadable, apart
// from GraphQL documents.
func (s *scan) inlineRequests(tokens []token, methods []string) {
	rest := &request{methods: methods}
	rest.body.Unreadable = true
	graph := &request{methods: methods}
	size := 0
	for i, t := range tokens {
		if t.kind != stringToken {
			continue
		}
		url := t.text
		if i > 1 && tokens[i-1].isMark("+.") && strings.HasPrefix(url, "/") {
			url = "$" + url
		}
		if i+1 < len(tokens) && tokens[i+1].isMark("+.") && strings.HasSuffix(url, "/") {
			url += "$"
		}
		switch {
		case graphQL.MatchString(t.text) && strings.Contains(t.text, "{"):
			graph.body.AddField("query=" + t.text)
			size += len(t.text)
		case !matches("http*://*|$*/*", url) || strings.ContainsAny(url, " \n"):
		case strings.HasSuffix(url, "/graphql"):
			graph.urls = append(graph.urls, url)
		default:
			rest.urls = append(rest.urls, url)
		}
	}
	graph.body.Unreadable = size == 0
	s.routes(rest, 0)
	s.routes(graph, size)
}
