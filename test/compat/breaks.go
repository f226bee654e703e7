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
}

const addModel = "creto price add-model claude-opus-5-6 --input 5 --output 25 --replace --effective "
