package litellm

import (
	"maps"
	"strconv"

	"github.com/creto-systems/creto/internal/lazy/regexp"
	"github.com/creto-systems/creto/meter/kind"
)

// meters maps the list's price keys to the standard meters.
var meters = map[string]string{
	"input_cost_per_token":                       kind.TokensInput,
	"input_cost_per_audio_token":                 kind.TokensAudioInput,
	"input_cost_per_image_token":                 kind.TokensImageInput,
	"input_cost_per_video_token":                 kind.TokensVideoInput,
	"cache_read_input_token_cost":                kind.TokensCacheRead,
	"cache_read_input_audio_token_cost":          kind.TokensCacheReadAudio,
	"cache_read_input_image_token_cost":          kind.TokensCacheReadImage,
	"cache_creation_input_token_cost":            kind.TokensCacheWrite,
	"cache_creation_input_token_cost_above_1hr":  kind.TokensCacheWriteHour,
	"cache_creation_input_token_cost_above_12hr": kind.TokensCacheWrite12Hours,
	"output_cost_per_token":                      kind.TokensOutput,
	"output_cost_per_reasoning_token":            kind.TokensReasoning,
	"output_cost_per_audio_token":                kind.TokensAudioOutput,
	"output_cost_per_image_token":                kind.TokensImageOutput,
	"output_cost_per_video_token":                kind.TokensVideoOutput,
	"output_cost_per_image":                      "images",
}

// fallbacks says what tokens cost when a model has no price for their type.
var fallbacks = map[string]string{
	kind.TokensAudioInput:        kind.TokensInput,
	kind.TokensImageInput:        kind.TokensInput,
	kind.TokensVideoInput:        kind.TokensInput,
	kind.TokensCacheRead:         kind.TokensInput,
	kind.TokensCacheReadAudio:    kind.TokensCacheRead,
	kind.TokensCacheReadImage:    kind.TokensCacheRead,
	kind.TokensCacheWrite:        kind.TokensInput,
	kind.TokensCacheWriteHour:    kind.TokensCacheWrite,
	kind.TokensCacheWrite12Hours: kind.TokensCacheWrite,
	kind.TokensReasoning:         kind.TokensOutput,
	kind.TokensAudioOutput:       kind.TokensOutput,
	kind.TokensImageOutput:       kind.TokensOutput,
	kind.TokensVideoOutput:       kind.TokensOutput,
}

// Fallbacks returns the fallbacks of a converted list's model table.
func Fallbacks() map[string]string { return maps.Clone(fallbacks) }

const batchTier = "batches"

// tierNames maps the suffix of a price key to the values of the service_tier dimension.
var tierNames = map[string][]string{
	batchTier:   {"batch"},
	"balanced":  {"balanced"},
	"flex":      {"flex"},
	"priority":  {"fast", "priority"},
	"ultrafast": {"ultrafast"},
}

// A priceKey is a key such as input_cost_per_token_above_200k_tokens_flex.
type priceKey struct {
	meter string
	above uint64 // prompt tokens; 0 for the base price
	tier  string // empty for the standard tier
}

var keyPattern = regexp.MustCompile(`^(.+?)(?:_above_(\d{1,9})(k?)_tokens)?(?:_(batches|balanced|flex|priority|ultrafast))?$`)

func parseKey(key string) (priceKey, bool) {
	m := keyPattern.FindStringSubmatch(key)
	if m == nil || meters[m[1]] == "" {
		return priceKey{}, false
	}
	above, _ := strconv.ParseUint(m[2], 10, 64) // 0 if absent
	if m[3] == "k" {
		above *= 1000
	}
	return priceKey{meter: meters[m[1]], above: above, tier: m[4]}, true
}
