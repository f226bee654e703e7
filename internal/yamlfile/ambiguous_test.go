package yamlfile

import (
	"reflect"
	"strings"
	"testing"
	"time"
)

type roleSample struct {
	Group       string            `json:"group" yaml:"group"`
	Model       string            `json:"model" yaml:"model"`
	Dir         string            `json:"dir" yaml:"dir"`
	URL         string            `json:"url" yaml:"url"`
	Description string            `json:"description" yaml:"description"`
	Budget      string            `json:"budget" yaml:"budget"`
	Command     []string          `json:"command" yaml:"command"`
	Env         map[string]string `json:"env" yaml:"env"`
	Parameters  map[string]any    `json:"parameters" yaml:"parameters"`
	Tokens      int               `json:"tokens" yaml:"tokens"`
	Units       float64           `json:"units" yaml:"units"`
	Price       float64           `json:"price" yaml:"price"`
	Wait        time.Duration     `json:"-" yaml:"wait"`
}

// load decodes text as a configuration file or as a document. It returns "error: " with the message, or
// nothing.
func load(text string, config bool, options ...Option) (s roleSample, message string) {
	options = append(options, Name("group"), Text("description"), Count("budget", "units"), Command("command"),
		Environment("env"), Data("parameters"))
	d, err := Parse([]byte(text))
	if config {
		err = DecodeConfig([]byte(text), &s, options...)
	} else if err == nil {
		err = d.Decode(&s, options...)
	}
	if err != nil {
		message = "error: " + err.Error()
	}
	return s, message
}

func TestValuesWithTwoReadings(t *testing.T) {
	for text, want := range map[string]string{
		"model: a\ngroup: External\u00a0Staff":    `error: line 2: group is "External\u00a0Staff": U+00A0 is a no-break space`,
		"group: \"External\u00a0Staff\"":          `error: line 1: group is "External\u00a0Staff"`,
		"group: \"a\n  b\u00a0c\"":                "error: line 1: group",
		"{\"group\": \"a\u00a0b\"}":               "error: line 1: group",
		"{model: \"\\u00a0\", group: \"\u00a0\"}": "error: line 1: group",
		"group: /staff/a\u00a0b":                  "error: line 1: group",
		"group: eng\u200b":                        `error: line 1: group is "eng\u200b": U+200B`,
		"group: 開発\u200b":                         "error: line 1: group",
		"group: a\u200db":                         "error: line 1: group",
		"group: “eng”":                            `error: line 1: group is "“eng”": the typographic quotes`,
		"group: ‘eng’":                            "error: line 1: group",
		"model: gpt–4o":                           `error: line 1: model is "gpt–4o": U+2013 '–' is a typographic dash`,
		"model: ${MODEL}":                         `error: line 1: model is "${MODEL}": ${MODEL} is not expanded`,
		"dir: $HOME/data":                         `error: line 1: dir is "$HOME/data": $HOME is not expanded`,
		"env: {T\u200b: a}":                       "error: line 1: a key in env: U+200B",
		"env:\n  A:\u00a0b":                       "error: line 2: env: replace the no-break space",
		"tokens: ${N}":                            "error: line 1: tokens: ${N} is not expanded",
		"tokens: 20\u202f000":                     `error: line 1: tokens is "20\u202f000": write a whole number without thousands`,
		"units: 20.000":                           `error: line 1: units is "20.000": ambiguous number; write 20 or 20000`,
		"budget: 5.000EUR/month":                  `error: line 1: budget is "5.000EUR/month": ambiguous number; write 5 or 5000`,
		"parameters: {a: {b: [20.000]}}":          `error: line 1: parameters.a.b[0] is "20.000": ambiguous number`,
		"parameters:\n  a: 1,000":                 `error: line 2: parameters.a is "1,000": ambiguous number; write 1 or 1000, or put text in quotes`,
		"parameters: {a: {b: 1,000}}":             `error: line 1: parameters.a.b is "1,000"`,

		"units: 1.500":                     `error: line 1: units is "1.500": ambiguous number; write 1.5 or 1500`,
		"units: 1.024":                     `error: line 1: units is "1.024": ambiguous number; write 1.0240 or 1024`,
		"price: 2.000":                     `error: line 1: price is "2.000"`,
		"group: Sales – EMEA":              "error: line 1: group",
		"model: ｇｐｔ":                       "error: line 1: model",
		"group: Nord–Süd":                  "error: line 1: group",
		"group: Ada’s team":                "error: line 1: group",
		"group: Cafe\u0301":                "error: line 1: group is \"Cafe\u0301\": U+0301 is an accent",
		"dir: My\u00a0Files":               "error: line 1: dir",
		"description: “Images”":            "error: line 1: description",
		"command: [server, '${TOKEN}']":    "error: line 1: command[1]: ${TOKEN} is not expanded",
		"command: [server, –verbose]":      "error: line 1: command[1]: U+2013",
		"env: {FORMAT: '${time} ${text}'}": "error: line 1: env.FORMAT",
		"env: {T: \"${API_TOKEN}\"}":       "error: line 1: env.T: ${API_TOKEN} is not expanded; write the value itself, or use pass_env",
		"env: {T: \"${env:T}\"}":           "error: line 1: env.T: ${env...}",
		"env: {PATH: $HOME/bin}":           "error: line 1: env.PATH: $HOME is not expanded",
		"env: {PROMPT: “Hello”}":           "error: line 1: env.PROMPT: the typographic quotes",
		"parameters: {currency: “EUR”}":    "error: line 1: parameters.currency",

		`budget: "1.125USD/day"`: `error: line 1: budget is "1.125USD/day": ambiguous number; write 1.1250 or 1125`,

		"model: Ada’s":                       "",
		"price: 0.125":                       "",
		"price: 1.250":                       "",
		"units: 1.0240":                      "",
		"budget: 5.000KWD/day":               "",
		"dir: /Users/ada/Ada’s files – 2026": "",
		"description: 5\u00a0GB – “hot”, ${PRICE}":               "",
		"command: [sh, -c, 'exec s ${TOKEN}']":                   "",
		"parameters: {a: 'echo ${HOME}', b: '1,000', c: 1.000s}": "",
		"env: {PASSWORD: a$B_C, PRICE: $5}":                      "",
		"group: Équipe Zoë":                                      "",
		"group: 開発\u3000第一—“甲”":                                  "",
		"group: می\u200cخواهم":                                   "",
		"group: ทีม\u200bงาน":                                    "",
		"group: team 👩\u200d💻":                                   "",
	} {
		for _, config := range []bool{false, true} {
			if _, got := load(text, config); !strings.HasPrefix(got, want) || want == "" && got != "" {
				t.Errorf("%q: got %q, want %q", text, got, want)
			}
		}
	}
	if _, got := load("wait: 30.000ms", true); !strings.HasPrefix(got, `error: line 1: wait is "30.000ms"`) {
		t.Errorf("got %q, want an error about the duration", got)
	}
	if s, got := load("group: a\u00a0b", false, Lenient()); s.Group != "a\u00a0b" || got != "" {
		t.Errorf("lenient: got %q, %q; want the unchanged value", s.Group, got)
	}
	if _, got := load("description: &a a\u00a0b\ngroup: *a", true); !strings.HasPrefix(got, "error: line 1: group") {
		t.Errorf("got %q, want an error about the alias's value", got)
	}
}

func TestMistakesNameTheirFix(t *testing.T) {
	for text, want := range map[string]string{
		"key_env: ${KEY}":                     "line 1: key_env: ${KEY} is not expanded; write only the variable's name",
		"# keys\n{url: 'a', key_env: ${KEY}}": "line 2: invalid YAML: ${NAME} is not expanded",
		"\u00a0\u00a0key_env: OPENAI_KEY":     "U+00A0 is a no-break space",
	} {
		var v struct {
			KeyEnv string `yaml:"key_env"`
		}
		if err := DecodeConfig([]byte(text), &v); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: got %v, want %q", text, err, want)
		}
	}
}

func TestEscapesKeepTheLiteralValue(t *testing.T) {
	for text, want := range map[string]string{
		`group: "a\u00a0b"`:                   "a\u00a0b",
		`{"group": "\u0024{NAME}"}`:           "${NAME}",
		`group: "\u201ca\u201d"`:              "“a”",
		`{model: "é é", group: "a\u2013b"}`:   "a–b",
		"# a\u2028\ngroup: &g \"e\\u0301\"\n": "e\u0301",
	} {
		for _, config := range []bool{false, true} {
			if s, message := load(text, config); s.Group != want || message != "" {
				t.Errorf("%q: got %q, %q; want %q", text, s.Group, message, want)
			}
		}
	}
}

func TestMessagesOmitSecrets(t *testing.T) {
	for _, text := range []string{
		"env: {A: “hunter2”}", "env: {A: '${A:-hunter2}'}", "env: A=hunter2", "env: {A: hunter2\u00a0}", "command: server hunter2",
		"url: “https://a:hunter2@b”", "model: “https://a:hunter2@b”", "command: [s, hunter2\u200b]",
		"token:\u00a0hunter2\nmodel: a", "{token:hunter2}", "token:\u00a0hunter2",
	} {
		if _, got := load(text, true); got == "" || strings.Contains(got, "hunter2") {
			t.Errorf("%q: got %q, want a message without the secret", text, got)
		}
	}
}

func FuzzGeneratedFilesLoadAgain(f *testing.F) {
	for _, seed := range []string{"plain", "a\u00a0b", "${A} \\u0024", "“a”", "a–b", "a\n\u200bb\n", "👩\u00a0\U000e0067", "a\u2028b", "$A_B", "a–\x7f", "A – B", "Cafe\u0301", "ｇｐｔ"} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, name string) {
		if strings.ToValidUTF8(name, "") != name || strings.TrimLeft(name, " \t\n\u2028\u2029") != name {
			t.Skip() // JSON replaces invalid UTF-8, and the YAML encoder loses leading white space
		}
		want := roleSample{Group: name, Command: []string{}, Env: map[string]string{"a" + name: name}, Parameters: map[string]any{}}
		for _, config := range []bool{false, true} {
			marshal := Marshal
			if config {
				marshal = MarshalConfig
			}
			text, err := marshal(want)
			if got, message := load(string(text), config); err != nil || strings.HasPrefix(message, "error") || !reflect.DeepEqual(got, want) {
				t.Errorf("got %+v, %q, %v from:\n%s", got, message, err, text)
			}
		}
	})
}

func TestDecimalsHaveOneReading(t *testing.T) {
	for text, want := range map[string]string{"price: 1.875": "", "price: 2.000": "", "units: 1.875": "", "units: 1.000": "write 1 or 1000"} {
		if _, got := load(text, false, Decimals()); !strings.HasSuffix(got, want) || want == "" && got != "" {
			t.Errorf("%q: got %q, want %q", text, got, want)
		}
	}
}
