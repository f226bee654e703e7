package cmdenv

import (
	"fmt"

	"github.com/creto-systems/creto/cli/exit"
	"github.com/creto-systems/creto/meter/trace"
)

// ReadTrace reads recorded LLM traffic from a file, or from stdin for "-", and reports what it
// skipped.
func ReadTrace(env *Env, path string, o trace.Options) ([]trace.Request, error) {
	f, err := env.Open(path)
	if err != nil {
		return nil, exit.LocalError(fmt.Errorf("read trace: %w", err))
	}
	defer f.Close()
	requests, notes, err := trace.Read(InputName(path), f, o)
	if err != nil {
		return nil, TableError(fmt.Errorf("read trace: %w", err))
	}
	for _, note := range notes {
		env.Infof("%s", note)
	}
	return requests, nil
}
