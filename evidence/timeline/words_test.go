package timeline

import "testing"

func TestMeteredRewordsOnlyThePage(t *testing.T) {
	const text = "<b> has 5 llm_tokens_cache_read and 2 llm_web_searches until 2027-01-04T00:00:00Z"
	const page = "&lt;b&gt; has 5 cache read tokens and 2 web searches until Jan 4, 2027, 00:00 UTC"
	if got := metered(text); got.String() != text || got.HTML != page {
		t.Errorf("got %q and the page %q, want %q and %q", got, got.HTML, text, page)
	}
}

func TestMeterWordsKeepsRepositories(t *testing.T) {
	const want = "input tokens of github.com/acme/llm_proxy"
	if got := MeterWords("llm_tokens_input of github.com/acme/llm_proxy"); got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}
