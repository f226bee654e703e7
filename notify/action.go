package notify

import (
	"cmp"
	"encoding/json"
	"slices"
	"strings"

	"github.com/creto-systems/creto/internal/lazy/regexp"
	"github.com/creto-systems/creto/nhi/authz"
	"github.com/creto-systems/creto/oversight/display"
	"github.com/creto-systems/creto/oversight/mask"
	"github.com/creto-systems/creto/oversight/origin"
	"github.com/creto-systems/creto/oversight/toolinput"
)

// effectPhrases describe the effects of package toolinput, the most serious first.
var effectPhrases = []struct{ effect, phrase string }{
	{"infrastructure-destroy", "change or destroy infrastructure"},
	{"data-destroy", "destroy stored data"},
	{"git-force-push", "force-push or change a repository's protection"},
	{"git-delete-remote", "delete a remote branch, tag, release or repository"},
	{"delete-outside", "delete files outside the project"},
	{"publish", "publish a package, image or release"},
	{"download-run", "download and run code"},
	{"supervision-change", "change or bypass its supervision"},
	{"agent-settings", "change an agent's settings"},
	{"destructive-verb", "run a destructive command"},
	{"secret-read", "read secrets"},
	{"git-discard", "discard uncommitted changes"},
	{"local-delete", "delete files in the project"},
	{"delete-maybe-outside", "delete or overwrite a file that may be outside the project"},
	{"program-write", "write a program"},
}

// toolPhrases describe the calls without any of those effects.
var toolPhrases = map[string]string{
	"tool.Bash": "run a shell command", "tool.PowerShell": "run a shell command", "tool.Monitor": "run a shell command",
	"tool.Edit": "edit a file", "tool.MultiEdit": "edit a file", "tool.NotebookEdit": "edit a file", "tool.Write": "write a file",
	"tool.Read": "read a file", "tool.WebFetch": "fetch a web page",
}

// plainRef matches the names that a mail can have.
var plainRef = regexp.MustCompile(`^[\w./-]{1,60}$`)

// maxPhrases is how many things a mail says about one call.
const maxPhrases = 2

// kindOfCall says what a coding agent's call does, as in "force-push to main (tool.Bash)". It repeats none
// of the arguments, which can be secret. It returns "" for any other action.
func kindOfCall(r display.Request) string {
	if !strings.HasPrefix(r.Operation, "tool.") {
		return ""
	}
	var phrases []string
	pushes := pushPhrases(r)
	references, _ := json.Marshal(r.Memory) // cannot fail
	effects := toolinput.Describe(&authz.Request{Action: r.Operation, Arguments: &authz.Arguments{JSON: r.Parameters, References: references}}).Effects
	for _, e := range effectPhrases {
		if e.effect == "git-force-push" {
			phrases = append(phrases, pushes...)
		}
		if saidByPush := len(pushes) > 0 && (e.effect == "git-force-push" || e.effect == "git-delete-remote"); !saidByPush && slices.Contains(effects, e.effect) {
			phrases = append(phrases, e.phrase)
		}
	}
	if len(phrases) > maxPhrases {
		phrases = append(phrases[:maxPhrases], "more")
	}
	text := cmp.Or(strings.Join(phrases, ", and "), toolPhrases[r.Operation])
	if text == "" {
		return ""
	}
	return text + " (" + display.Line(r.Operation) + ")"
}

// pushPhrases describes the refs of a push that lose commits, as the client reports them.
func pushPhrases(r display.Request) (phrases []string) {
	_, others := origin.Split(r.Memory)
	updates, _ := origin.DecodePush(others)
	for _, u := range updates {
		name := strings.TrimPrefix(u.Ref, "refs/heads/")
		if !plainRef.MatchString(name) || mask.Value("ref", name) != name {
			name = "a ref"
		}
		if strings.Trim(u.New, "0") == "" {
			phrases = append(phrases, "delete "+name+" from a remote")
		} else if u.Discarded > 0 || u.Unknown && strings.Trim(u.Old, "0") != "" {
			phrases = append(phrases, "force-push to "+name)
		}
	}
	return phrases
}

// verb returns what the agent wants to do, for a mail's subject.
func (r *request) verb() string { return cmp.Or(r.kindOfCall, "run "+r.Action.Operation) }

// briefSentence describes the request without its parameters.
func (r *request) briefSentence() string {
	return strings.Replace(r.brief.Sentence(), " wants to run "+r.Action.Operation, " wants to "+r.verb(), 1)
}
