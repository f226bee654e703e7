package providerfile

import (
	"cmp"
	"strings"

	"github.com/creto-systems/creto/internal/lazy/regexp"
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

// AllClaude is the model of a charge in Claude Consumption Units, which covers every Claude model.
const AllClaude = "claude"

var (
	claudeUnits = regexp.MustCompile(`consumption[ _-]?unit|(\b|_)ccus?\b|claude platform`)
	// anyGemini matches the variants that geminiName does not list.
	anyGemini = regexp.MustCompile(`(?i)gemini[ -](\d+(\.\d+)?[ -][a-z]+|embedding)`)
	// sharedVersions matches one price for two versions, as in "Gemini 3.0 / 3.1 Pro".
	sharedVersions = regexp.MustCompile(`(\d[\d.]*) ?/ ?(\d[\d.]*)`)
	// meterOption matches a service tier, a deployment type or a context size after a model's name.
	meterOption = regexp.MustCompile(`-(pp|priority|flex|std|gl|global|dz|data-zone|regional|(short|long)-context|cache|mantle)(-.*)?$`)
	azureFamily = regexp.MustCompile(`(?i)azure (grok|deepseek|kimi)\b`)
)

func isClaudeUnits(text string) bool {
	text = strings.ToLower(text)
	return (strings.Contains(text, "claude") || strings.Contains(text, "anthropic")) && claudeUnits.MatchString(text)
}

// refineModel corrects the result of the functions above, which the first pack format needs unchanged.
func refineModel(model, seller, meter, description string) string {
	if isClaudeUnits(seller + " " + meter + " " + description) {
		return AllClaude
	}
	if m := sharedVersions.FindStringSubmatch(description); m != nil && model == "" {
		model = strings.Replace(modelIn(strings.Replace(description, m[0], m[1], 1)), m[1], m[1]+"-or-"+m[2], 1)
	}
	if family := azureFamily.FindStringSubmatch(description); family != nil {
		// The meter can have only the version.
		if m := azureMeter.FindStringSubmatch(cmp.Or(meter, description)); m != nil && !strings.Contains(model, hyphenate(family[1])) {
			model = hyphenate(family[1] + " " + m[1])
		}
	}
	return meterOption.ReplaceAllString(cmp.Or(model, hyphenate(anyGemini.FindString(description))), "")
}
