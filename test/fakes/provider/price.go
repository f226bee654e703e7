package provider

import (
	"encoding/json"
	"fmt"
)

// The models in the price list. The server accepts any other name too, and bills it like [Large].
const (
	Small = "fake-small"
	Large = "fake-large"
	Long  = "fake-long" // costs more when the input exceeds LongContext
	Free  = "fake-free"
	Embed = "fake-embed"
)

// LongContext is the most input tokens that [Long] bills at its lower rates.
const LongContext = 200_000

// Tokens are the billed quantities of a call. No token is in two fields.
type Tokens struct {
	Input      int64 `json:"input"`
	CacheRead  int64 `json:"cache_read"`
	CacheWrite int64 `json:"cache_write"`
	Output     int64 `json:"output"` // including reasoning
}

func (t Tokens) allInput() int64 { return t.Input + t.CacheRead + t.CacheWrite }

// rates are prices per token in billionths of a dollar.
type rates struct{ input, cacheRead, cacheWrite, output int64 }

var (
	prices = map[string]rates{
		Small: {120, 30, 150, 480},
		Large: {3000, 300, 3750, 15000},
		Long:  {1000, 100, 1250, 5000},
		Free:  {},
		Embed: {input: 20},
	}
	longRates = rates{2000, 200, 2500, 7500}
)

// Cost returns the price of tokens in billionths of a dollar.
func Cost(model string, t Tokens) int64 {
	r, ok := prices[model]
	switch {
	case !ok:
		r = prices[Large]
	case model == Long && t.allInput() > LongContext:
		r = longRates
	}
	return t.Input*r.input + t.CacheRead*r.cacheRead + t.CacheWrite*r.cacheWrite + t.Output*r.output
}

// Dollars formats billionths of a dollar as a decimal with nine places.
func Dollars(n int64) string { return fmt.Sprintf("%d.%09d", n/1e9, n%1e9) }

// PriceList returns the prices in the format of LiteLLM's price list. The provider is "fake".
func PriceList() []byte {
	list := map[string]object{}
	for model, r := range prices {
		entry := object{"litellm_provider": "fake", "mode": "chat", "max_input_tokens": LongContext, "max_output_tokens": 16384}
		add := func(r rates, suffix string) {
			entry["input_cost_per_token"+suffix] = json.Number(Dollars(r.input))
			entry["output_cost_per_token"+suffix] = json.Number(Dollars(r.output))
			if model != Embed {
				entry["cache_read_input_token_cost"+suffix] = json.Number(Dollars(r.cacheRead))
				entry["cache_creation_input_token_cost"+suffix] = json.Number(Dollars(r.cacheWrite))
			}
		}
		add(r, "")
		switch model {
		case Long:
			add(longRates, "_above_200k_tokens")
			entry["max_input_tokens"] = 1_000_000
		case Embed:
			entry["mode"] = "embedding"
			delete(entry, "max_output_tokens")
		}
		list[model] = entry
	}
	return append(encode(list), '\n')
}
