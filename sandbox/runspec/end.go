package runspec

import (
	"fmt"
	"strconv"
	"strings"
)

// The causes of a run's failure that only its command knows.
const (
	Interrupted = "interrupted"
	TimedOut    = "timed_out"
	NotStarted  = "not_started"
	Undelivered = "undelivered"
)

// FailureTexts has what a node's message at the end of a run says about each cause.
var FailureTexts = map[string]string{
	Interrupted: "the run was interrupted",
	TimedOut:    "the run reached its timeout",
	NotStarted:  "the run failed before its program started",
	Undelivered: "some of the run's work was not delivered",
}

// Unsaved is in a node's message if it could not save the work at the run's end.
const Unsaved = "the run's last work could not be saved"

const exited = "the last command exited with code "

// ExitMessage ends a node's message at the end of a run whose last command has exited.
func ExitMessage(code int32) string { return fmt.Sprint(exited, code) }

// LastExitCode returns the code in a node's message, or -1 if it has none. It returns 0 only if the run
// has not failed for another cause.
func LastExitCode(message string) int32 {
	_, text, _ := strings.Cut(message, exited)
	code, err := strconv.ParseInt(text, 10, 32)
	if err != nil || code == 0 && message != ExitMessage(0) {
		return -1
	}
	return int32(code)
}
