package gateway

import (
	"cmp"
	"errors"
	"fmt"
	"net/url"
	"strings"

	"github.com/creto-systems/creto/gateway/cloudauth"
	"github.com/creto-systems/creto/internal/lazy/regexp"
	"github.com/creto-systems/creto/internal/loopback"
)

// The values of a deployment's platform setting.
const (
	PlatformBedrock = "bedrock"
	PlatformVertex  = "vertex"
	PlatformGemini  = "gemini"
	PlatformAzure   = "azure"
)

// IsPlatform reports whether name is a value of the platform setting.
func IsPlatform(name string) bool {
	_, ok := platforms[name]
	return ok && name != ""
}

// platformDefaults are the settings that a platform implies.
type platformDefaults struct {
	provider, keyHeader string
	basePath            string // of a url without a path
	apis                []string
}

var platforms = map[string]platformDefaults{
	"":              {basePath: "v1", apis: defaultAPIs},
	PlatformBedrock: {"bedrock", "Authorization", "", []string{"messages", "converse"}},
	PlatformVertex:  {"vertex_ai", "X-Goog-Api-Key", "v1", []string{"messages", "generate_content"}},
	PlatformGemini:  {"gemini", "X-Goog-Api-Key", "v1beta", []string{"generate_content"}},
	PlatformAzure:   {"azure", "Api-Key", "openai/v1", []string{"chat", "responses", "embeddings"}},
}

var (
	// Regions and projects become part of host names, paths and signatures.
	cloudRegionPattern = regexp.MustCompile(`^[a-z][a-z0-9-]{0,40}[a-z0-9]$`)
	projectPattern     = regexp.MustCompile(`^([a-z0-9.-]+:)?[a-z0-9][a-z0-9-]*$`)

	rolePattern           = regexp.MustCompile(`^arn:aws[a-z-]*:iam::\d{12}:role/[!-~]+$`)
	sessionNamePattern    = regexp.MustCompile(`^[\w+=,.@-]{2,64}$`)
	serviceAccountPattern = regexp.MustCompile(`^[\w.-]+@[\w.-]+$`)
)

// completePlatform fills in the settings that the platform implies.
func (d *DeploymentConfig) completePlatform() error {
	p, ok := platforms[d.Platform]
	switch {
	case !ok:
		return fmt.Errorf("platform %q is not bedrock, vertex, gemini or azure", d.Platform)
	case d.Platform == PlatformBedrock && !cloudRegionPattern.MatchString(d.Region):
		return errors.New("platform bedrock needs region, an AWS region such as us-east-1")
	case d.Platform == PlatformVertex && !cloudRegionPattern.MatchString(d.Region):
		return errors.New("platform vertex needs region, a Google Cloud location such as us-east5 or global")
	case d.Platform == PlatformVertex && !projectPattern.MatchString(d.Project):
		return errors.New("platform vertex needs project, the ID or number of a Google Cloud project")
	case d.Platform != PlatformVertex && d.Project != "":
		return errors.New("project needs platform: vertex")
	case d.SendCallID && d.Platform != PlatformBedrock && d.Platform != PlatformVertex:
		return errors.New("send_call_id needs platform: bedrock or vertex")
	case d.Platform == PlatformAzure && d.URL == "":
		return errors.New("platform azure needs url, as in https://NAME.openai.azure.com/openai/v1")
	case d.Platform != "" && d.URL == "" && d.Credentials == "" && d.KeyFile == "" && d.KeyEnv == "":
		return fmt.Errorf("platform %s needs credentials, key_file or key_env", d.Platform)
	}
	if base, ok := strings.CutSuffix(strings.TrimSuffix(strings.TrimSuffix(d.URL, "/"), "/v1"), "/anthropic"); ok && d.Platform == PlatformAzure {
		// Microsoft Foundry serves Claude with Anthropic's own API and key header.
		d.URL, p.provider, p.keyHeader, p.apis = base+"/anthropic/v1", "azure_ai", "X-Api-Key", []string{"messages"}
	}
	d.URL, d.Provider = cmp.Or(d.URL, d.platformURL()), cmp.Or(d.Provider, p.provider)
	if d.Platform == "" {
		d.Provider = cmp.Or(d.Provider, d.HostProvider())
	}
	if d.Credentials == "" {
		d.KeyHeader = cmp.Or(d.KeyHeader, p.keyHeader)
	}
	if d.APIs == nil {
		d.APIs = p.apis
	}
	return nil
}

// platformURL returns the platform's public endpoint for the region, or "" if there is none.
func (d *DeploymentConfig) platformURL() string {
	switch d.Platform {
	case PlatformBedrock:
		domain := "amazonaws.com"
		if strings.HasPrefix(d.Region, "cn-") {
			domain += ".cn"
		}
		return "https://bedrock-runtime." + d.Region + "." + domain
	case PlatformVertex:
		switch d.Region {
		case "global":
			return "https://aiplatform.googleapis.com"
		case "us", "eu":
			return "https://aiplatform." + d.Region + ".rep.googleapis.com"
		}
		return "https://" + d.Region + "-aiplatform.googleapis.com"
	case PlatformGemini:
		return "https://generativelanguage.googleapis.com"
	}
	return ""
}

// checkCredentials checks the settings of cloud credentials. It reads no file and fetches nothing.
func (d *DeploymentConfig) checkCredentials(base *url.URL) error {
	switch {
	case d.Credentials != "" && d.Credentials != cloudauth.AWS && d.Credentials != cloudauth.Google && d.Credentials != cloudauth.Azure:
		return errors.New("credentials must be aws, google or azure; for a key, use key_file or key_env") // the value could be a pasted key
	case d.Credentials != cloudauth.AWS && d.AWS != cloudauth.AWSConfig{}:
		return errors.New("the aws settings need credentials: aws")
	case d.Credentials != cloudauth.Google && d.Google != cloudauth.GoogleConfig{}:
		return errors.New("the google settings need credentials: google")
	case d.Credentials != cloudauth.Azure && d.Azure != cloudauth.AzureConfig{}:
		return errors.New("the azure settings need credentials: azure")
	case d.Credentials == "":
		return nil
	case d.KeyFile != "" || d.KeyEnv != "" || d.KeyHeader != "":
		return errors.New("credentials replaces key_file, key_env and key_header; remove them")
	case base.Scheme != "https" && !loopback.IsHost(base.Hostname()):
		return errors.New("url would send cloud credentials in clear text; use https://")
	case d.Credentials == cloudauth.AWS && !cloudRegionPattern.MatchString(cmp.Or(d.AWS.Region, d.Region)):
		return errors.New("credentials: aws needs region or aws.region, an AWS region such as us-east-1")
	case d.AWS.RoleARN != "" && !rolePattern.MatchString(d.AWS.RoleARN):
		return errors.New("aws.role_arn is not a role's ARN, as in arn:aws:iam::123456789012:role/NAME")
	case d.AWS.RoleARN == "" && (d.AWS.ExternalID != "" || d.AWS.SessionName != ""):
		return errors.New("aws.external_id and aws.session_name need aws.role_arn")
	case d.AWS.SessionName != "" && !sessionNamePattern.MatchString(d.AWS.SessionName):
		return errors.New("aws.session_name must be 2 to 64 letters, digits or characters of _+=,.@-")
	case d.AWS.Service != "" && !cloudRegionPattern.MatchString(d.AWS.Service):
		return errors.New("aws.service is not a signing name such as bedrock")
	case d.Google.ServiceAccount != "" && !serviceAccountPattern.MatchString(d.Google.ServiceAccount):
		return errors.New("google.service_account is not an address such as NAME@PROJECT.iam.gserviceaccount.com")
	case d.Google.QuotaProject != "" && !projectPattern.MatchString(d.Google.QuotaProject):
		return errors.New("google.quota_project is not the ID or number of a Google Cloud project")
	case d.Azure.Scope != "" && !strings.HasSuffix(d.Azure.Scope, "/.default"):
		return errors.New("azure.scope must end in /.default, as in https://cognitiveservices.azure.com/.default")
	}
	return nil
}
