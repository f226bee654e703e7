package wire

import (
	"strings"
	"testing"
)

func TestCountIsNotReusedWithOtherOptions(t *testing.T) {
	input, chained := `"input":[`+userSays(strings.Repeat("x", 40_000))+`]`, `"previous_response_id":"resp","input":"more"`
	store := countStore{}
	store.settle(mustParse(t, Responses, with(Responses, input)), 10_000, 1, Result{Carried: Carried{SealedID: "resp"}})
	const image = `"image":{"context_compression":"disabled"},`
	for _, c := range []struct {
		option, prompt string
		reused         bool
	}{
		{`"temperature":1,`, input, true},
		{`"temperature":1,`, chained, true},
		{image, input, false},
		{image, chained, false},
		{`"parallel_tool_calls":false,`, input, false},
		{`"access_programs":{"cyber":"standard"},`, input, false},
	} {
		bound := store.bound(mustParse(t, Responses, with(Responses, c.option+c.prompt)), "ada")
		if (bound < 20_000) != c.reused {
			t.Errorf("%s%.30s: got a bound of %d tokens, want reuse to be %t", c.option, c.prompt, bound, c.reused)
		}
	}
}
