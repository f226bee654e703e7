package cloudauth

// The values of a deployment's credentials setting.
const (
	AWS    = "aws"
	Google = "google"
	Azure  = "azure"
)

// AWSConfig has the optional settings of AWS credentials.
type AWSConfig struct {
	// RoleARN is assumed with the credentials of the default chain.
	RoleARN     string `yaml:"role_arn"`
	ExternalID  string `yaml:"external_id"`
	SessionName string `yaml:"session_name"`
	Profile     string `yaml:"profile"`
	// Region and Service are the scope of signatures.
	Region  string `yaml:"region"`
	Service string `yaml:"service"`
}

// GoogleConfig has the optional settings of Google credentials.
type GoogleConfig struct {
	// CredentialsFile takes the place of GOOGLE_APPLICATION_CREDENTIALS.
	CredentialsFile string `yaml:"credentials_file"`
	// ServiceAccount is impersonated with the application default credentials.
	ServiceAccount string `yaml:"service_account"`
	QuotaProject   string `yaml:"quota_project"`
}

// AzureConfig has the optional settings of Microsoft Entra credentials.
type AzureConfig struct {
	TenantID string `yaml:"tenant_id"`
	ClientID string `yaml:"client_id"`
	Scope    string `yaml:"scope"`
}
