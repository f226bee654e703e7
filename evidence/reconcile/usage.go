package reconcile

import (
	"cmp"
	"regexp"
	"slices"
	"strings"

	"github.com/creto-systems/creto/evidence/modelcall"
	"github.com/creto-systems/creto/evidence/reconcile/providerfile"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/meter/money"
)

// usage has token counts that do not overlap, and a cost in billionths.
type usage struct{ input, output, cacheRead, cacheWrite, cost int64 }

func usageOf(q map[string]uint64, cost uint64) usage {
	prompt, output := modelcall.TokenTotals(q)
	read := q[kind.TokensCacheRead] + q[kind.TokensCacheReadAudio] + q[kind.TokensCacheReadImage]
	write := q[kind.TokensCacheWrite] + q[kind.TokensCacheWriteHour] + q[kind.TokensCacheWrite12Hours]
	return usage{int64(prompt - read - write), int64(output), int64(read), int64(write), int64(cost)}
}

func (u usage) plus(v usage) usage {
	return usage{u.input + v.input, u.output + v.output, u.cacheRead + v.cacheRead, u.cacheWrite + v.cacheWrite, u.cost + v.cost}
}

func (u usage) prompt() int64 { return u.input + u.cacheRead + u.cacheWrite }

// columns says which figures a provider states.
type columns struct {
	tokens, cache, priced bool
	currency              string // empty if the file does not say
}

// statement is what one side says about a call or a day.
type statement struct {
	usage
	columns
}

func statementOf(r *providerfile.Record) statement {
	return statement{
		usage{int64(r.Input), int64(r.Output), int64(r.CacheRead), int64(r.CacheWrite + r.CacheWriteHour), r.Cost},
		columns{r.HasTokens, r.HasCache, r.HasCost, r.Currency},
	}
}

func ledgerStatement(u usage, currency string) statement {
	return statement{u, columns{true, true, true, currency}}
}

// differences names the provider's figures that are not between Creto's low and high figures.
// Costs are equal if they differ by less than rounding.
func (s statement) differences(low, high usage, currency string, rounding int64) (names []string) {
	check := func(name string, equal bool) {
		if !equal {
			names = append(names, name)
		}
	}
	within := func(n, low, high int64) bool { return n >= low && n <= high }
	if s.tokens {
		// Without cache columns, a file may or may not count cached tokens as input.
		check("input tokens", within(s.input, low.input, high.input) || !s.cache && within(s.input, low.prompt(), high.prompt()))
		check("cached tokens", !s.cache || within(s.cacheRead, low.cacheRead, high.cacheRead) && within(s.cacheWrite, low.cacheWrite, high.cacheWrite))
		check("output tokens", within(s.output, low.output, high.output))
	}
	if s.priced {
		check("cost", cmp.Or(s.currency, currency) == currency && within(s.cost, low.cost-rounding+1, high.cost+rounding-1))
	}
	return names
}

// A rounding is the largest power of ten, up to a cent, that divides every cost of a file.
type rounding int64

const cent rounding = 1e7

func (r *rounding) include(cost int64) {
	for cost%int64(*r) != 0 {
		*r /= 10
	}
}

// limit is at least 2, because Creto rounds up to a billionth.
func (r rounding) limit() int64 { return max(int64(r), 2) }

func amountText(units int64, currency string) string {
	if units < 0 {
		return "-" + amountText(-units, currency)
	}
	return money.Number(uint64(units), currency)
}

var (
	modelPrefix = regexp.MustCompile(`^(.*/)?([a-z-]+\.)*`)
	modelSuffix = regexp.MustCompile(`(-latest|[-@]20\d\d-?\d\d-?\d\d|@default|[-@]00\d|-[01]\d[0-3]\d)?(-v\d+:\d+|-v1)?$`)
	// unbilledSuffix matches the parts of a model's ID that bills leave out.
	unbilledSuffix = regexp.MustCompile(`(?i)-(preview(-\d\d-\d+$)?|instruct|maas)\b`)
	modelPart      = regexp.MustCompile(`[a-z]+|\d+`)
)

// modelKey is the same for the names that providers, clouds and bills give one model, such as
// us.anthropic.claude-sonnet-4-5-20250929-v1:0 and Claude 4.5 Sonnet.
func modelKey(name string) string {
	name = modelSuffix.ReplaceAllString(modelPrefix.ReplaceAllString(strings.ToLower(name), ""), "")
	var words, numbers []string
	for _, part := range modelPart.FindAllString(name, -1) {
		if part[0] <= '9' {
			numbers = append(numbers, part)
		} else {
			words = append(words, part)
		}
	}
	slices.Sort(words)
	return strings.Join(append(words, numbers...), " ")
}

// modelKeys caches modelKey.
type modelKeys map[string]string

func (m modelKeys) of(name string) string {
	key, ok := m[name]
	if !ok {
		key = modelKey(name)
		m[strings.Clone(name)] = key
	}
	return key
}
