package billing

import (
	"fmt"
	"maps"
	"strings"

	"github.com/creto-systems/creto/cli/cmdenv"
	"github.com/creto-systems/creto/cli/exit"
	"github.com/creto-systems/creto/internal/table"
	"github.com/creto-systems/creto/internal/yamlfile"
	"github.com/creto-systems/creto/meter/genai"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/meter/price"
	"github.com/creto-systems/creto/meter/trace"
)

// usageLine is one line of a file of usage.
type usageLine struct {
	Meter string            `json:"meter"`
	Of    map[string]string `json:"of"`
	Units *price.Decimal    `json:"units"`
	// Count is how many events the units are the sum of; one without it.
	Count int `json:"count"`
}

// readUsage reads a list of usage, YAML or JSON.
func readUsage(env *cmdenv.Env, path string) ([]price.Usage, error) {
	text, err := env.ReadText(path, yamlfile.MaxSize)
	if err != nil {
		return nil, exit.LocalError(fmt.Errorf("read usage: %w", err))
	}
	usage, err := parseUsage(text)
	if err != nil {
		return nil, exit.LocalError(fmt.Errorf("read usage: %s: %w", cmdenv.InputName(path), err),
			"expected a list of {meter: NAME, units: N}, with optional dimensions in of: {NAME: VALUE}")
	}
	return usage, nil
}

func parseUsage(text []byte) ([]price.Usage, error) {
	doc, err := yamlfile.Parse(text)
	if err != nil {
		return nil, err
	}
	var lines []usageLine
	if err := doc.Decode(&lines, yamlfile.Count("units"), yamlfile.Name("of")); err != nil {
		return nil, err
	}
	out := make([]price.Usage, len(lines))
	for i, l := range lines {
		switch entry := fmt.Sprintf("[%d].", i); {
		case l.Meter == "":
			return nil, doc.ErrorAt(entry+"meter", "every entry needs a meter")
		case l.Units == nil && l.Count == 0:
			return nil, doc.ErrorAt(entry+"units", "every entry needs units or a count")
		case l.Count < 0:
			return nil, doc.ErrorAt(entry+"count", "negative")
		case l.Units == nil:
			l.Units = new(price.Decimal)
		}
		out[i] = price.Usage{Meter: l.Meter, Of: l.Of, Events: []price.Event{{Units: *l.Units, Count: l.Count}}}
	}
	return out, nil
}

// maxSimulatedRequests bounds the memory of a simulation, which keeps two events per request.
const maxSimulatedRequests = 2_000_000

// readTraceUsage reads recorded LLM traffic as usage of two meters, one event for each request.
func readTraceUsage(env *cmdenv.Env, path string, format table.Format, of map[string]string) ([]price.Usage, error) {
	requests, err := cmdenv.ReadTrace(env, path, trace.Options{Format: format, MaxRequests: maxSimulatedRequests})
	if err != nil {
		return nil, err
	}
	// Long prompts have their own dimension, which selects long-context prices.
	var usage []price.Usage
	position := map[kind.Dim]int{}
	for _, r := range requests {
		var band kind.Dim
		if dims := (&genai.Call{LongestPrompt: uint64(r.Input)}).Dims(); len(dims) > 0 {
			band = dims[0]
		}
		i, ok := position[band]
		if !ok {
			dims := map[string]string{}
			if band.Name != "" {
				dims[band.Name] = band.Value
			}
			maps.Copy(dims, of)
			i, position[band] = len(usage), len(usage)
			usage = append(usage, price.Usage{Meter: kind.TokensInput, Of: dims}, price.Usage{Meter: kind.TokensOutput, Of: dims})
		}
		usage[i].Events = append(usage[i].Events, price.Event{Units: price.Int(int64(r.Input))})
		usage[i+1].Events = append(usage[i+1].Events, price.Event{Units: price.Int(int64(r.Output))})
	}
	return usage, nil
}

// parseOf parses NAME=VALUE flags.
func parseOf(list []string) (map[string]string, error) {
	of := map[string]string{}
	for _, s := range list {
		name, value, ok := strings.Cut(s, "=")
		if _, twice := of[name]; !ok || name == "" || twice {
			return nil, exit.UsageError(fmt.Errorf("--dim %q is not NAME=VALUE, or repeats a name", s))
		}
		of[name] = value
	}
	return of, nil
}
