package providerfile

import (
	"bytes"
	"cmp"
	"encoding/json/jsontext"
	"encoding/json/v2"
	"errors"
	"strconv"
	"strings"

	"github.com/creto-systems/creto/internal/table"
)

// A count is a number of tokens in a response.
type count struct {
	n     uint64
	found bool
}

func (c *count) UnmarshalJSON(text []byte) (err error) {
	if c.found = string(text) != "null"; c.found {
		c.n, err = strconv.ParseUint(table.Decimal(strings.Trim(string(text), `"`)), 10, countBits)
	}
	return err
}

// raise keeps the largest count, because a stream's counts are cumulative.
func (c *count) raise(others ...count) {
	for _, other := range others {
		c.n, c.found = max(c.n, other.n), c.found || other.found
	}
}

// usage is the usage object of Anthropic's Messages or Bedrock's Converse.
type usage struct {
	InputTokens, OutputTokens, CacheReadInputTokens, CacheCreationInputTokens, CacheWriteInputTokens count

	CacheCreation struct{ Ephemeral1hInputTokens count }
	CacheDetails  []struct {
		TTL         string
		InputTokens count
	}
}

// An event is a response, or one event of a stream. Names match in camelCase and snake_case.
type event struct {
	Type, ID, ResponseID string
	Error                jsontext.Value
	Usage                usage
	Message, Metadata    struct {
		ID    string
		Usage usage
	}
	UsageMetadata struct {
		PromptTokenCount, CachedContentTokenCount, ToolUsePromptTokenCount, CandidatesTokenCount, ThoughtsTokenCount count
	}
	Candidates []struct {
		GroundingMetadata struct{ WebSearchQueries []string }
	}
}

var eventOptions = json.JoinOptions(lenient, json.MatchCaseInsensitiveNames(true))

// A response sums up a logged response body.
type response struct {
	id                                                   string
	input, output, cacheRead, cacheWrite, cacheWriteHour count
	toolInput                                            count
	searched, failed                                     bool
	unfinished                                           bool // a Claude stream lacks its final counts
}

// parseResponse reads a JSON object, a list of them, server-sent events, or a list of strings that
// together hold one of these.
func parseResponse(text string) (response, error) {
	var r response
	var parts []string
	if strings.HasPrefix(text, "[") && json.Unmarshal([]byte(text), &parts, lenient) == nil {
		text = strings.Join(parts, "")
	}
	d := jsontext.NewDecoder(new(bytes.Buffer))
	for rest := []byte(text); ; rest = rest[d.InputOffset():] {
		start := bytes.IndexByte(rest, '{')
		if start < 0 {
			return r, nil
		}
		rest = rest[start:]
		d.Reset(bytes.NewBuffer(rest), eventOptions)
		var e event
		if json.UnmarshalDecode(d, &e) != nil {
			return response{}, errors.New("the response is truncated or damaged; use the file as the provider exported it, since spreadsheets cut long cells")
		}
		r.add(&e)
	}
}

func (r *response) add(e *event) {
	r.id = cmp.Or(r.id, e.ResponseID, e.Message.ID, e.ID)
	r.failed = r.failed || e.Error.Kind() == '{'
	r.unfinished = e.Type == "message_start" || r.unfinished && e.Type != "message_delta"
	for _, u := range []*usage{&e.Usage, &e.Message.Usage, &e.Metadata.Usage} {
		r.input.raise(u.InputTokens)
		r.output.raise(u.OutputTokens)
		r.cacheRead.raise(u.CacheReadInputTokens)
		r.cacheWrite.raise(u.CacheCreationInputTokens, u.CacheWriteInputTokens)
		r.cacheWriteHour.raise(u.CacheCreation.Ephemeral1hInputTokens)
		for _, detail := range u.CacheDetails {
			if detail.TTL == "1h" {
				r.cacheWriteHour.raise(detail.InputTokens)
			}
		}
	}
	// Gemini's prompt includes the cache, and its thoughts come on top. Only the last counts are final.
	if g := &e.UsageMetadata; g.PromptTokenCount.found {
		r.cacheRead, r.toolInput = g.CachedContentTokenCount, g.ToolUsePromptTokenCount
		r.input = count{g.PromptTokenCount.n - min(r.cacheRead.n, g.PromptTokenCount.n), g.PromptTokenCount.n >= r.cacheRead.n}
		r.output = count{g.CandidatesTokenCount.n + g.ThoughtsTokenCount.n, true}
	}
	for _, c := range e.Candidates {
		r.searched = r.searched || len(c.GroundingMetadata.WebSearchQueries) > 0
	}
}

// setCache sets a record's cached tokens. The response tells how many of the written ones last an hour.
func (r *response) setCache(record *Record, read, written uint64) {
	hour := min(r.cacheWriteHour.n, written)
	record.HasCache, record.CacheRead, record.CacheWrite, record.CacheWriteHour = true, read, written-hour, hour
}
