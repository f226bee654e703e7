package guardrail

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/creto-systems/creto/gateway/wire"
	"github.com/creto-systems/creto/internal/lazy/regexp"
)

// Config is a deployment's guardrail setting. It names a service, a Bedrock guardrail or both.
type Config struct {
	URL       string         `yaml:"url"`
	Name      string         `yaml:"name"`
	KeyFile   string         `yaml:"key_file"`
	KeyEnv    string         `yaml:"key_env"`
	KeyHeader string         `yaml:"key_header"`
	Params    map[string]any `yaml:"params"`
	Timeout   time.Duration  `yaml:"timeout"`
	OnFailure string         `yaml:"on_failure"`

	// BlockUnchecked has the kinds of content that must not go unchecked; see [wire.Gaps].
	// If it is nil, no content may.
	BlockUnchecked []string `yaml:"block_unchecked"`

	BedrockID      string `yaml:"bedrock_id"`
	BedrockVersion string `yaml:"bedrock_version"`
}

const (
	// endpointPath is added to a URL that does not end with it, as LiteLLM does.
	endpointPath = "/beta/litellm_basic_guardrail_api"

	defaultTimeout = 10 * time.Second
	maxTimeout     = time.Minute
)

// The lengths leave room for a verdict in one dimension of a settlement.
var (
	namePattern    = regexp.MustCompile(`^[!-~]{1,100}$`)
	headerPattern  = regexp.MustCompile(`^[A-Za-z0-9-]*$`)
	idPattern      = regexp.MustCompile(`^(arn:aws[a-z-]{0,12}:bedrock:[a-z0-9-]{1,20}:\d{12}:guardrail/)?[a-z0-9]{1,32}$`)
	versionPattern = regexp.MustCompile(`^([1-9]\d{0,7}|DRAFT)$`)
)

// contentKinds are the gaps in which a guardrail has not read a part of the request.
var contentKinds = []string{wire.GapFile, wire.GapImage, wire.GapRemote, wire.GapSystem, wire.GapTools, wire.GapReasoning, wire.GapOther}

// HasService reports whether a service checks the prompts. c can be nil.
func (c *Config) HasService() bool { return c != nil && c.URL != "" }

// HasBedrock reports whether calls require a Bedrock guardrail. c can be nil.
func (c *Config) HasBedrock() bool { return c != nil && c.BedrockID != "" }

// MaxDelay returns how long a check can delay a call. c can be nil.
func (c *Config) MaxDelay() time.Duration {
	if !c.HasService() {
		return 0
	}
	return cmp.Or(c.Timeout, defaultTimeout)
}

// Forbidden returns a kind of gap that the operator blocks and the part that has it, or empty strings.
func (c *Config) Forbidden(gaps wire.Gaps) (kind, part string) {
	blocked := c.BlockUnchecked
	if blocked == nil {
		blocked = contentKinds
	}
	for _, kind := range blocked {
		if part := gaps[kind]; part != "" {
			return kind, part
		}
	}
	return "", ""
}

// Check checks the settings. It reads no file.
func (c *Config) Check() error {
	kinds := []string{wire.GapFile, wire.GapImage, wire.GapRemote}
	if !c.HasService() {
		kinds = append(slices.Clip(contentKinds), wire.GapPromptAttack)
	}
	for _, kind := range c.BlockUnchecked {
		if !slices.Contains(kinds, kind) {
			return fmt.Errorf("block_unchecked has %q; use any of %s", kind, strings.Join(kinds, ", "))
		}
	}
	switch {
	case c.URL == "" && c.BedrockID == "":
		return errors.New("set url or bedrock_id")
	case c.BedrockID != "" && !idPattern.MatchString(c.BedrockID):
		return fmt.Errorf("bedrock_id %q is not the ID or ARN of a Bedrock guardrail", c.BedrockID)
	case c.BedrockID != "" && !versionPattern.MatchString(c.BedrockVersion):
		return fmt.Errorf("bedrock_version %q is not a version number or DRAFT", c.BedrockVersion)
	case c.BedrockID == "" && c.BedrockVersion != "":
		return errors.New("bedrock_version needs bedrock_id")
	case c.URL != "":
		return c.checkService()
	case c.Name+c.KeyFile+c.KeyEnv+c.KeyHeader+c.OnFailure != "" || c.Params != nil || c.Timeout != 0:
		return errors.New("name, key_file, key_env, key_header, params, timeout and on_failure need url")
	}
	return nil
}

func (c *Config) checkService() error {
	u, err := url.Parse(c.URL)
	_, paramsErr := json.Marshal(c.Params)
	switch {
	case err != nil || u.Hostname() == "" || u.Scheme != "http" && u.Scheme != "https":
		return errors.New("url must start with http:// or https://, as in https://guardrail.example.com")
	case u.User != nil:
		return errors.New("url must not contain credentials; use key_file or key_env")
	case !namePattern.MatchString(cmp.Or(c.Name, u.Hostname())):
		return errors.New("name, which defaults to the host of url, must be 1 to 100 ASCII characters without spaces")
	case c.KeyFile != "" && c.KeyEnv != "":
		return errors.New("set key_file or key_env, not both")
	case !headerPattern.MatchString(c.KeyHeader):
		return errors.New("key_header is not the name of an HTTP header")
	case paramsErr != nil:
		return errors.New("params cannot be sent as JSON; quote its keys and any .inf or .nan")
	case c.MaxDelay() < time.Millisecond || c.Timeout > maxTimeout:
		return fmt.Errorf("timeout %s is not between 1ms and %s", c.Timeout, maxTimeout)
	case c.OnFailure != "" && c.OnFailure != "block" && c.OnFailure != "allow":
		return fmt.Errorf("on_failure %q is not block or allow", c.OnFailure)
	}
	return nil
}

func (c *Config) endpoint() *url.URL {
	u, _ := url.Parse(c.URL) // Check has parsed it
	if strings.HasSuffix(strings.TrimRight(u.Path, "/"), endpointPath) {
		return u
	}
	return u.JoinPath(endpointPath)
}
