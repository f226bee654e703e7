package mask

import (
	stdregexp "regexp"
	"slices"
	"strings"
	"sync"

	"github.com/betterleaks/betterleaks/v2/config"

	"github.com/creto-systems/creto/access/authn/tokentext"
	"github.com/creto-systems/creto/internal/lazy/regexp"
)

// A vendorRule recognizes one format of tokens.
type vendorRule struct {
	pattern func() *stdregexp.Regexp
	// undelimited is the pattern for a token that other text can adjoin.
	undelimited func() *stdregexp.Regexp
	group       int // of the token; 0 means the first that is not empty
}

type keyword struct {
	text string
	rule *vendorRule
}

// keywords has the rules by the first two bytes of their keywords.
//
// Only the patterns of Betterleaks are used. Its filters and allow comments tell a scanner what not to
// report, which an agent must not control, and its generic rules match source code.
var keywords = sync.OnceValue(func() map[[2]byte][]keyword {
	c, err := config.Default()
	if err != nil {
		panic(err) // the rules are embedded, and a test loads them
	}
	own := config.Rule{Regex: `(?:` + strings.Join(tokentext.Prefixes, "|") + `)[\w-]{40,}`, Keywords: tokentext.Prefixes}
	index := make(map[[2]byte][]keyword)
	for _, r := range append(c.Rules, own) {
		needsOthers := r.Confidence != "high" && slices.ContainsFunc(r.Components, func(c config.Component) bool { return !c.Optional })
		if r.SkipReport || needsOthers || r.Path != "" || r.Regex == "" || strings.HasPrefix(r.ID, "generic-") {
			continue
		}
		rule := &vendorRule{compileOnce(r.Regex), compileOnce(withoutDelimiters(r)), r.ValueGroup}
		for _, k := range r.Keywords {
			index[[2]byte([]byte(k))] = append(index[[2]byte([]byte(k))], keyword{k, rule})
		}
	}
	return index
})

func compileOnce(pattern string) func() *stdregexp.Regexp {
	return sync.OnceValue(func() *stdregexp.Regexp { return stdregexp.MustCompile(pattern) })
}

// withoutDelimiters returns a rule's pattern without what it requires around a token. A rule keeps that
// if its keywords are so short that they occur within other text.
func withoutDelimiters(r config.Rule) string {
	const minKeyword, tokenEnd = 4, `(?:\\?['"\x60]|[\s;)]|\\[nr]|$)`
	if r.Confidence != "high" || slices.ContainsFunc(r.Keywords, func(k string) bool { return len(k) < minKeyword }) {
		return r.Regex
	}
	return strings.NewReplacer(tokenEnd, "", `\\`, `\\`, `\b`, "").Replace(r.Regex)
}

const (
	// margin is how many bytes before a word can have its keyword.
	margin = 96
	// maxVendorWork limits the bytes that the patterns read for one original. After it, each random word
	// near a keyword counts as a token.
	maxVendorWork = 256 << 10
)

// vendorScan looks for tokens in the strings of one original.
type vendorScan struct {
	work        int
	undelimited bool // other text can adjoin a token
}

func isInToken(c byte) bool { return isBase64(c) || strings.IndexByte("_-.:~|%", c) >= 0 }

// mayBeToken is wider than isRandom, because a vendor's pattern must match too.
func mayBeToken(word string) bool {
	const minUpper = 4
	return len(word) >= minRandom && (count(word, isDigit) > 0 || count(word, isUpper) >= minUpper)
}

// find runs the patterns only around words that look random, so most calls never load them.
func (v *vendorScan) find(t *source) {
	for at := 0; at < len(t.text); at++ {
		word := span{at, skip(t.text, at, isInToken)}
		if at = word.end; !mayBeToken(t.text[word.start:word.end]) {
			continue
		}
		window := span{max(0, word.start-margin), min(len(t.text), word.end+2)}
		for _, rule := range rulesFor(t.lower[window.start:window.end]) {
			if v.work += window.end - window.start; v.work <= maxVendorWork {
				rule.find(t, window, word, v.undelimited)
			} else if word.end-word.start <= maxValue {
				t.addToken(span{word.start, min(word.end, inertEnd(t.text[:word.end], word.start))})
				break
			}
		}
	}
}

func rulesFor(lower string) (rules []*vendorRule) {
	index := keywords()
	for i := 0; i+1 < len(lower); i++ {
		for _, k := range index[[2]byte{lower[i], lower[i+1]}] {
			if strings.HasPrefix(lower[i:], k.text) && !slices.Contains(rules, k.rule) {
				rules = append(rules, k.rule)
			}
		}
	}
	return rules
}

func (r *vendorRule) find(t *source, window, word span, undelimited bool) {
	pattern := r.pattern
	if undelimited {
		pattern = r.undelimited
	}
	text := t.text[window.start:window.end]
	if t.text[word.end-1] == '-' { // some patterns end with \b, although their tokens can end with a dash
		text = t.text[window.start:word.end-1] + "_" + t.text[word.end:window.end]
	}
	for _, match := range pattern().FindAllStringSubmatchIndex(text, -1) {
		group := r.group
		for i := 1; group == 0 && 2*i < len(match); i++ {
			if match[2*i] < match[2*i+1] {
				group = i
			}
		}
		token := span{window.start + match[2*group], window.start + match[2*group+1]}
		if match[2*group] >= 0 && token.end > word.start && inertEnd(t.text[:token.end], token.start) == token.end {
			t.addToken(token)
		}
	}
}

var (
	// address matches the start of a webhook's URL, and domain what follows the first label of a host.
	address = regexp.MustCompile(`^(\w+://[^/]*|[\w-]+(\.[\w-]+)*\.[a-z]{2,6})(/|$)`)
	domain  = regexp.MustCompile(`^[\w-]*(\.[a-z0-9-]+)*\.[a-z]{2,6}([:/\s"']|$)`)
)

func (t *source) addToken(token span) {
	token.start += len(address.FindString(t.text[token.start:token.end]))
	if mayBeToken(t.text[token.start:token.end]) && !domain.MatchString(t.text[token.end:min(len(t.text), token.end+margin)]) {
		t.found = append(t.found, candidate{span: token, from: token.start})
	}
}
