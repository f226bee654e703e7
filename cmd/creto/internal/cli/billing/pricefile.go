package billing

import (
	"bytes"
	"encoding/json"
	"fmt"
	"os"
	"strings"

	"github.com/creto-systems/creto/cmd/creto/internal/cli/cmdenv"
	"github.com/creto-systems/creto/internal/yamlfile"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/meter/price"
)

// usageLine is one line of a file of usage.
type usageLine struct {
	Meter string            `json:"meter"`
	Of    map[string]string `json:"of"`
	Units price.Decimal     `json:"units"`
	// Count is how many events the units are the sum of; one without it.
	Count int `json:"count"`
}

// readUsage reads a list of usage, YAML or JSON.
func readUsage(env *cmdenv.Env, path string) ([]price.Usage, error) {
	b, err := env.ReadText(path, yamlfile.MaxSize)
	if err == nil {
		b, err = yamlfile.ToJSON(b)
	}
	var lines []usageLine
	if err == nil {
		d := json.NewDecoder(bytes.NewReader(b))
		d.DisallowUnknownFields()
		err = d.Decode(&lines)
	}
	if err != nil {
		return nil, cmdenv.LocalError(fmt.Errorf("read usage: %w", err), "expected a list of {meter: NAME, units: N}, with optional dimensions in of: {NAME: VALUE}")
	}
	out := make([]price.Usage, len(lines))
	for i, l := range lines {
		if l.Meter == "" || l.Count < 0 {
			return nil, cmdenv.LocalError(fmt.Errorf("read usage: entry %d has no meter or a negative count", i+1))
		}
		out[i] = price.Usage{Meter: l.Meter, Of: l.Of, Events: []price.Event{{Units: l.Units, Count: l.Count}}}
	}
	return out, nil
}

// readTraceUsage reads recorded LLM traffic as usage of two meters, one event for each request.
func readTraceUsage(path string, of map[string]string) ([]price.Usage, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, cmdenv.LocalError(err)
	}
	defer f.Close()
	rows, err := cmdenv.ReadTrace(f, 0)
	if err != nil {
		return nil, cmdenv.LocalError(err)
	}
	in, out := price.Usage{Meter: kind.TokensInput, Of: of}, price.Usage{Meter: kind.TokensOutput, Of: of}
	for _, r := range rows {
		in.Events = append(in.Events, price.Event{Units: price.Int(int64(r.Input))})
		out.Events = append(out.Events, price.Event{Units: price.Int(int64(r.Output))})
	}
	return []price.Usage{in, out}, nil
}

// parseOf parses NAME=VALUE flags.
func parseOf(list []string) (map[string]string, error) {
	of := map[string]string{}
	for _, s := range list {
		name, value, ok := strings.Cut(s, "=")
		if _, twice := of[name]; !ok || name == "" || twice {
			return nil, cmdenv.UsageError(fmt.Errorf("--dim %q is not NAME=VALUE, or repeats a name", s))
		}
		of[name] = value
	}
	return of, nil
}
