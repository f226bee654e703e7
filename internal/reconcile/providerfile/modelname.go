package providerfile

import (
	"cmp"
	"regexp"
	"strings"
)

// Bills name a model in free text. These functions return the name that its API uses, without a
// date, or "".

var (
	claudeName = regexp.MustCompile(`claude[ -]?(?:(\d(?:[.-]\d)?)[ -]?([a-z]+)|([a-z]+)[ -]?(\d(?:[.-]\d)?)\b)`)
	// In "Flash Image Input", only the input is an image.
	geminiName = regexp.MustCompile(`gemini[ -](\d(?:\.\d)?)[ -](pro|flash[ -]lite|flash)(?:([ -]image)[ -]+(?:text|image))?`)
)

// modelIn returns the Claude or Gemini model in text.
func modelIn(text string) string {
	text = strings.ToLower(text)
	if m := claudeName.FindStringSubmatch(text); m != nil {
		version, family := strings.ReplaceAll(m[1]+m[4], ".", "-"), m[2]+m[3]
		if version < "4" {
			return "claude-" + version + "-" + family
		}
		return "claude-" + family + "-" + version
	}
	if m := geminiName.FindStringSubmatch(text); m != nil {
		return hyphenate("gemini " + m[1] + " " + m[2] + m[3])
	}
	return ""
}

func hyphenate(name string) string {
	return strings.Join(strings.Fields(strings.ToLower(strings.ReplaceAll(name, "-", " "))), "-")
}

var (
	modelARN = regexp.MustCompile(`:(?:foundation-model|inference-profile)/(.+)`)
	// usageType matches a name such as USE1-NovaPro-input-tokens.
	usageType = regexp.MustCompile(`\b[A-Z]{2,4}\d?-([\w.-]+?)-(?:input|output|cache)-`)
	wordStart = regexp.MustCompile(`([a-z])([A-Z])`)
)

func bedrockModel(service, resource, meter, description string) string {
	if m := modelARN.FindStringSubmatch(resource); m != nil {
		return strings.Clone(m[1])
	}
	if name, ok := strings.CutSuffix(service, "(Amazon Bedrock Edition)"); ok {
		return hyphenate(name)
	}
	if m := usageType.FindStringSubmatch(meter + " " + description); m != nil {
		return hyphenate(wordStart.ReplaceAllString(m[1], "$1-$2"))
	}
	return ""
}

// azureMeter matches a meter such as "gpt 4o 1120 cached Inp glbl Tokens" or "5.4 nano Opt Gl", also
// as part of a description.
var azureMeter = regexp.MustCompile(`(?i)^(?:.* - )??([\w.]+(?:[ -][\w.]+)*?)[ -](?:inp|inpt|input|outp|outpt|opt|output|cached|cchd|cd|batch|shortco|longco|glbl|dzone|regnl|tokens)\b`)

func azureModel(meter, description string) string {
	m := azureMeter.FindStringSubmatch(cmp.Or(meter, description))
	if m == nil {
		return ""
	}
	name := hyphenate(m[1])
	if name[0] >= '0' && name[0] <= '9' { // the family is only in the description
		if !strings.Contains(description, "OpenAI") {
			return ""
		}
		return "gpt-" + name
	}
	return name
}
