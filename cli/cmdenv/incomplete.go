package cmdenv

import (
	"errors"
	"fmt"
	"strings"

	"github.com/creto-systems/creto/cli/exit"
)

// Incomplete records a part of the result that the command could not read or check. The command
// continues and prints the rest, but no longer exits with 0.
func (env *Env) Incomplete(format string, args ...any) {
	env.missing = append(env.missing, fmt.Sprintf(format, args...))
}

// Conclude returns the error with which a command ends. The command's own error takes precedence
// over an incomplete result, which then becomes a warning.
func (env *Env) Conclude(err error) error {
	if len(env.missing) == 0 {
		return err
	}
	text := "the result is incomplete: " + strings.Join(env.missing, "; ")
	if err != nil {
		env.Infof("warning: %s", text)
		return err
	}
	return &exit.Failure{Code: exit.Incomplete, Err: errors.New(text)}
}
