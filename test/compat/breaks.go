package compat

// A Break is a deliberate, incompatible change to an interface of the latest release.
type Break struct {
	// Changelog quotes the entry of CHANGELOG.md that announces the change.
	Changelog string
	// Test is the test that finds the change, such as "TestGoAPI".
	Test string
	// Report is the line that the test prints for it. For TestReleasedScripts, it is the name of the
	// script, in which New replaces Old. Old must occur exactly once.
	Report   string
	Old, New string
}

// Breaks lists the deliberate breaks since the latest release. Any other break fails its test.
var Breaks = []Break{
	{
		Changelog: "`creto price add-model` fails if `--effective` is invalid or a correction is blocked",
		Test:      "TestReleasedScripts",
		Report:    "price_correct.txt",
		Old:       "exec " + addModel + "$SINCE\nstderr 'warning:",
		New:       "exit 1 " + addModel + "$SINCE\nstderr '",
	},
	{
		Changelog: "`creto price add-model` fails if `--effective` is invalid",
		Test:      "TestReleasedScripts",
		Report:    "price_correct.txt",
		Old:       "exec " + addModel + "soon",
		New:       "! exec " + addModel + "soon",
	},
	{
		Changelog: "An ambiguous `max_budget`, such as `20.000USD`, is an error too.",
		Test:      "TestReleasedScripts",
		Report:    "strict_files.txt",
		Old:       "exec creto apply -f doubtful --yes\n",
		New:       "exit 1 creto apply -f doubtful --yes\n",
	},
	{
		Changelog: "`creto account create --name customer:ID` fails if that customer's account is closed.",
		Test:      "TestReleasedScripts",
		Report:    "quota_customer.txt",
		Old:       "exec " + createGone + "stderr 'charged to account '$GONE', not to the one'\n! stdout $GONE\n",
		New:       "exit 2 " + createGone + "stderr 'creto account reopen '$GONE\n",
	},
	{
		Changelog: "Only declared dimensions are logged",
		Test:      "TestReleasedScripts",
		Report:    "invoice.txt",
		Old:       "capture ACCOUNT\n",
		New:       "capture ACCOUNT\nexec creto meter define llm.tokens --unit token --group-by model\n",
	},
	{
		Changelog: "Only declared dimensions are logged",
		Test:      "TestReleasedScripts",
		Report:    "forward_usage.txt",
		Old:       "capture CUSTOMER\n",
		New:       "capture CUSTOMER\nexec creto meter define events --unit event --group-by model\n",
	},
	{
		Changelog: "Only declared dimensions are logged",
		Test:      "TestReleasedScripts",
		Report:    "price_mark.txt",
		Old:       "exec creto usage add pings=1",
		New:       "exec creto meter define pings --unit ping --group-by format\nexec creto usage add pings=1",
	},
	{
		Changelog: "Only declared dimensions are logged",
		Test:      "TestReleasedScripts",
		Report:    "monthend.txt",
		Old:       "\ngrep kim@globex",
		New:       "\n! grep kim@globex",
	},
	{Changelog: "Go's `Request.Erasable` and `Agent.Action` are gone.", Test: "TestGoAPI", Report: "sdk/go.(*Agent).Action: removed"},
	{Changelog: "Go's `Request.Erasable` and `Agent.Action` are gone.", Test: "TestGoAPI", Report: "sdk/go.Request.Erasable: removed"},
	{
		Changelog: "`creto run` does not start Copilot CLI without a model.",
		Test:      "TestReleasedScripts",
		Report:    "run_own_login.txt",
		Old:       "exec creto run --agent bot --inference-url https://127.0.0.1:1 -- ./copilot\nstderr 'without a budget'\n",
		New:       "exit 1 creto run --agent bot --inference-url https://127.0.0.1:1 -- ./copilot\n",
	},
	{
		Changelog: "`creto run` needs `--client` for a wrapper that names a coding agent",
		Test:      "TestReleasedScripts",
		Report:    "supervised.txt",
		Old:       "-- sh -c env @openai/codex@latest",
		New:       "--client generic -- sh -c env @openai/codex@latest",
	},
}

const createGone = "creto account create --parent bot --name customer:gone -q\n"

const addModel = "creto price add-model claude-opus-5-6 --input 5 --output 25 --replace --effective "
