package toolinput

import (
	"slices"
	"strings"

	"github.com/creto-systems/creto/internal/githost"
	"github.com/creto-systems/creto/internal/lazy/regexp"
)

// A client is a program that sends HTTP requests. Its lists of options are patterns for [matches]. The
// value of an option that no list has counts as an operand.
type client struct {
	base     string // see request.base
	method   string
	field    string // NAME=VALUE
	text     string // the whole body
	file     string // a file with the body
	upload   string // the same, with PUT as the default method
	config   string // a file with more options
	url      string
	header   string
	other    string // the other options that take a value
	asQuery  string // takes no value, and turns the body into the query of a GET
	next     string // takes no value, and starts another request
	hasItems bool   // the method and the parameters are operands
}

var (
	hostCLI = client{
		method: "-X|--method", field: "-f|-F|--field|--raw-field|--form", file: "--input", header: "-H|--header",
		other: "-q|-t|-p|-R|--jq|--template|--preview|--repo|--hostname|--cache|--output",
	}
	// curl and wget also accept the start of a long option.
	curl = client{
		method: "-X|--req|--requ|--reque|--reques|--request", field: "-F|--form|--form-s*|--data-u*|--url-q*",
		text: "-d|--data*|--js*", upload: "-T|--up*", config: "-K|--conf*", url: "--url|--request-*", header: "-H|--header",
		other:   "-A|-b|-c|-C|-D|-e|-E|-m|-o|-P|-Q|-r|-t|-u|-U|-w|-x|-y|-Y|-z|--user|--output|--oauth2-bearer|--write-out",
		asQuery: "-G|--get", next: "-:|--next",
	}
	wget = client{
		method: "--me*", text: "--post-d*|--body-d*", file: "--post-f*|--body-f*", config: "--config", header: "--header",
		other: "-a|-A|-B|-D|-e|-i|-I|-l|-o|-O|-P|-Q|-R|-t|-T|-U|-w|-X|--user|--password|--output-*",
	}
	httpie = client{
		text: "--raw", hasItems: true,
		other: "-a|-A|-o|-p|-P|-s|--auth|--auth-type|--bearer|--output|--print|--session*|--timeout|--verify",
	}

	clients = map[string]client{
		"gh": hostCLI.at(githubAPI), "glab": hostCLI.at(gitlabAPI), "curl": curl, "wget": wget,
		"http": httpie, "https": httpie, "xh": httpie, "xhs": httpie,
	}
)

func (c client) at(base string) client {
	c.base = base
	return c
}

func (c client) takesValue(name string) bool {
	lists := []string{c.method, c.field, c.text, c.file, c.upload, c.config, c.url, c.header, c.other}
	return slices.ContainsFunc(lists, func(list string) bool { return matches(list, name) })
}

type option struct{ name, value string }

// unknownOptions stands for any options.
var unknownOptions = option{name: "$"}

// maxLetters limits the options in one argument. More make the request unreadable.
const maxLetters = 16

// parseWork is the work of parsing a command line.
func parseWork(args []string) (work int) {
	for _, arg := range args {
		work += 128
		if isOption(arg) && arg[1] != '-' {
			work += 128 * min(len(arg), maxLetters)
		}
	}
	return work
}

// split separates options from operands as getopt does: -sXPUT is -s, and -X with the value PUT.
func (c client) split(args []string) (options []option, operands []string) {
	for i := 0; i < len(args); i++ {
		if !isOption(args[i]) {
			operands = append(operands, args[i])
			continue
		}
		name, value, joined := strings.Cut(args[i], "=")
		if rest, ok := strings.CutPrefix(name, "--expand-"); ok { // curl's own variables
			name = "--" + rest
			options = append(options, unknownOptions)
		}
		if !strings.HasPrefix(name, "--") {
			letters := args[i][1:]
			for n := 1; len(letters) > 1 && !c.takesValue("-"+letters[:1]); n++ {
				if n == maxLetters {
					options = append(options, unknownOptions)
					break
				}
				options = append(options, option{name: "-" + letters[:1]})
				letters = letters[1:]
			}
			name = "-" + letters[:1]
			value = strings.TrimPrefix(letters[1:], "=")
			joined = len(letters) > 1
		}
		if !joined && c.takesValue(name) && i+1 < len(args) {
			i++
			value = args[i]
		}
		options = append(options, option{name, strings.TrimSpace(value)})
	}
	return options, operands
}

var methodOverride = regexp.MustCompile(`(?i)^x-[a-z-]*method[a-z-]*:\s*(.*)`)

// parse reads a command line. input is what is known of the standard input, and piped means that there
// is some.
func (c client) parse(args []string, input string, piped bool) *request {
	r := &request{base: c.base}
	options, operands := c.split(args)
	var implied []string // the methods that apply if the command names none
	var asQuery, several bool
	for _, o := range options {
		switch {
		case matches(c.method, o.name):
			r.addMethod(o.value)
		case matches(c.field, o.name):
			r.body.AddField(o.value)
			implied = append(implied, "POST")
		case matches(c.text, o.name) && o.value == "@-", matches(c.file, o.name) && o.value == "-":
			r.body.AddText(input)
			implied = append(implied, "POST")
		case matches(c.text, o.name):
			r.body.AddText(o.value)
			implied = append(implied, "POST")
		case matches(c.file, o.name):
			r.body.Unreadable = true
			implied = append(implied, "POST")
		case matches(c.upload, o.name):
			r.body.Unreadable = true
			implied = append(implied, "PUT")
		case matches(c.config, o.name), o == unknownOptions:
			r.body.Unreadable = true
			implied = append(implied, githost.AnyMethod)
		case matches(c.url, o.name):
			operands = append(operands, o.value)
		case matches(c.header, o.name):
			if match := methodOverride.FindStringSubmatch(o.value); match != nil {
				r.addMethod(match[1])
			}
		}
		asQuery = asQuery || matches(c.asQuery, o.name)
		several = several || matches(c.next, o.name)
	}
	if c.base != "" && len(operands) > 0 && operands[0] == "api" {
		operands = operands[1:]
	}
	if c.hasItems {
		var hasData bool
		operands, hasData = r.addItems(operands)
		if !hasData && len(implied) == 0 && (piped || input != "") {
			r.body.AddText(input)
			hasData = true
		}
		if hasData {
			implied = append(implied, "POST")
		}
	}
	if several || len(r.methods) == 0 && !asQuery {
		r.methods = append(r.methods, implied...)
	}
	r.urls = operands
	// Beside the URL, a variable can hold more options.
	r.body.Unreadable = r.body.Unreadable || len(operands) > 1 && slices.ContainsFunc(operands, isVariable)
	return r
}

func isVariable(text string) bool {
	return strings.HasPrefix(text, "$") && !strings.Contains(text, "/")
}

func (r *request) addMethod(text string) {
	method := strings.ToUpper(text)
	if !matches(readMethods+"|"+writeMethods, method) {
		method = githost.AnyMethod
	}
	r.methods = append(r.methods, method)
	r.body.Unreadable = r.body.Unreadable || strings.Contains(text, " ") // a variable with several options
}

// item matches a parameter or a header of HTTPie, with its name, separator and value.
var item = regexp.MustCompile(`(?s)^([^/:=@]*)(:=|==|=|@|:)(.*)`)

// addItems reads the operands of HTTPie: a method, a URL and parameters. It returns those that can be the URL.
func (r *request) addItems(operands []string) (urls []string, hasData bool) {
	for i, operand := range operands {
		match := item.FindStringSubmatch(operand)
		isMethod := matches(readMethods+"|"+writeMethods, strings.ToUpper(operand)) ||
			i == 0 && isVariable(operand) && len(operands) > 1 && !hasItemName(operands[1])
		switch {
		case isMethod && len(urls) == 0:
			r.addMethod(operand)
		case strings.HasPrefix(operand, ":") && len(urls) == 0:
			urls = append(urls, "localhost"+operand)
		case match == nil, len(urls) == 0, strings.HasPrefix(match[3], "//") && match[2] == ":":
			urls = append(urls, operand)
		case match[2] == ":":
			if override := methodOverride.FindStringSubmatch(operand); override != nil {
				r.addMethod(override[1])
			}
		case match[2] == "@":
			r.body.Unreadable = true
			hasData = true
		default:
			r.body.AddField(match[1] + "=" + match[3])
			hasData = hasData || match[2] != "=="
		}
	}
	return urls, hasData
}

// hasItemName tells a parameter or a header from a URL.
func hasItemName(operand string) bool {
	return item.MatchString(operand) && !strings.Contains(operand, "://")
}
