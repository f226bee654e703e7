package display

import (
	"fmt"
	"html"
	"math/rand/v2"
	"regexp"
	"strconv"
	"strings"
	"testing"
)

func TestMarkers(t *testing.T) {
	for input, want := range map[string]string{
		"ls -la" + strings.Repeat("\n", 120) + "  rm": `ls -la\n[119 blank lines]\n  rm`,
		"a" + strings.Repeat("\n \t", 4) + "b":        `a\n[3 blank lines]\n \tb`,
		"a" + strings.Repeat(" ", 300) + "\tb":        "a[300 spaces and 1 tab]b",
		"a\n\n\n    b":                                `a\n\n\n    b`,
		"p\u0430yp\u0430l.com":                        "p\u0430yp\u0430l[mixed scripts].com",
		"a\u202eb\u200dc\ufe0fd\u3000e\r":             `a\u202eb\u200dc\ufe0fd\u3000e\r`,
		"❤\ufe0f\ufe0f 山\u3000\u3000\u3000田":          "❤\ufe0f\\ufe0f 山\u3000\\u3000\u3000田",
	} {
		if got := Line(input); got != want {
			t.Errorf("%q: got %s, want %s", input, got, want)
		}
	}
	for _, text := range []string{
		"❤\ufe0f 👩🏽\u200d💻 🏳\ufe0f\u200d🌈 1\ufe0f\u20e3", "山田\u3000太郎のTシャツ", "می\u200cخواهم", `да\nнет`,
	} {
		if got := string(Text(text)); got != "<bdi>"+text+"</bdi>" {
			t.Errorf("got %s, want %q without markers", got, text)
		}
	}
}

func TestColors(t *testing.T) {
	short := strings.NewReplacer(`<span class="hl-`, "<", `">`, ":", "</span>", ">")
	for _, c := range []struct{ name, text, want string }{
		{"command", "ls -la $D; rm 'a;b'", "<keyword:ls> <value:-la> <value:$D><operator:;> <keyword:rm> <string:'a;b'>"},
		{"query", "DELETE FROM t WHERE id = 7", "<operator:DELETE> <keyword:FROM> t <keyword:WHERE> id = <value:7>"},
		{"text", "@@ -1 +1 @@\n-a\n+b\n c", "<keyword:@@ -1 +1 @@>\n<removed:-a>\n<added:+b>\n c"},
		{"old_string", "a\nb", "<removed:a>\n<removed:b>"},
		{"query", "select a hotel", "select a hotel"},
	} {
		if got := html.UnescapeString(short.Replace(inner(c.text, languageOf(c.name, c.text)))); got != c.want {
			t.Errorf("got %q, want %q", got, c.want)
		}
	}
}

func inner(text string, language Language) string {
	return strings.TrimSuffix(strings.TrimPrefix(string(Code(text, language)), `<bdi dir="ltr">`), "</bdi>")
}

var (
	colorSpan = regexp.MustCompile(`<span class="hl-\w+">([^<]*)</span>`)
	token     = regexp.MustCompile(`^(?:<span class="(gap|codepoint)">([^<]*)</span>|<span class="mixed">|</span>|([^<]+))`)
)

// checkNothingIsLost requires that colors change nothing else, and that the markup accounts for
// every byte of the text.
func checkNothingIsLost(t *testing.T, text string) {
	t.Helper()
	markup, rest := escape(text), validUTF8(text)
	for _, language := range []Language{Plain, Shell, SQL, Cedar, Diff, removedText, addedText} {
		if got := colorSpan.ReplaceAllString(inner(text, language), "$1"); got != markup {
			t.Fatalf("%q in language %d: got %q without colors, want %q", text, language, got, markup)
		}
	}
	for markup != "" {
		m := token.FindStringSubmatch(markup)
		if m == nil {
			t.Fatalf("%q: got unknown markup %q", text, markup)
		}
		shown := html.UnescapeString(m[3])
		switch m[1] {
		case classCodepoint:
			r, _ := strconv.ParseInt(m[2][2:], 16, 32)
			shown = string(rune(r))
		case classGap:
			shown = rest[:len(rest)-len(strings.TrimLeft(rest, " \t"))]
			var lines int
			if _, err := fmt.Sscanf(m[2], "%d blank lines", &lines); err == nil {
				shown = strings.Join(strings.SplitN(rest, "\n", lines+1)[:lines], "\n")
			}
			if strings.Trim(shown, " \t\n") != "" || gapLabel(shown) != m[2] {
				t.Fatalf("%q: the marker %q stands for %q", text, m[2], shown)
			}
		}
		var ok bool
		if rest, ok = strings.CutPrefix(rest, shown); !ok {
			t.Fatalf("%q: got %q, want the start of %q", text, shown, rest)
		}
		markup = markup[len(m[0]):]
	}
	if rest != "" {
		t.Fatalf("%q: %q is not shown", text, rest)
	}
	if strings.ContainsAny(Line(text), "\n\r\x1b\u202e") {
		t.Fatalf("%q: got %q, want one line without controls", text, Line(text))
	}
}

var fragments = []string{
	"ls", " ", "\t", "\n", "\n\n\n", strings.Repeat(" ", 40), "'", `"`, `\`, `\n`, "$(", "$A", ";", "|", "&amp;", "<b>", "</span>",
	"-", "+", "@@", "select", "DROP", "12", "\u0430", "é", "\u202e", "\u200d", "\ufe0f", "❤", "山", "\u3000", "\x00", "\r", "\xff",
}

func TestHighlightingLosesNothing(t *testing.T) {
	random := rand.New(rand.NewPCG(34, 1))
	for range 2000 {
		var b strings.Builder
		for range random.IntN(24) {
			b.WriteString(fragments[random.IntN(len(fragments))])
		}
		checkNothingIsLost(t, b.String())
	}
}

func FuzzHighlighting(f *testing.F) {
	f.Add(strings.Join(fragments, ""))
	f.Add("ls -la" + strings.Repeat("\n", 120) + "rm -rf /srv/data")
	f.Fuzz(checkNothingIsLost)
}
