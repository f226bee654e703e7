package delivery

import (
	"slices"
	"strings"

	"github.com/creto-systems/creto/oversight/toolinput"
)

// secretNames are the names of the starter rule secret-files that can occur in a repository, and
// secretPairs those that it lists only together. A test compares them with that rule.
var (
	secretNames = strings.Fields(`.aws .azure .config .docker .gnupg .kube .ssh .terraform.d keychains .dev.vars
		.claude.json .git-credentials .my.cnf .netrc .npmrc .pgpass .pypirc .s3cfg .terraformrc .vault-token
		.bash_history .zsh_history nuget.config .credentials.json auth.json credentials.json credentials.toml
		login.json secrets.json secrets.yaml secrets.yml environ`)
	secretPairs = [][2]string{{".local", "state"}, {".cargo", "credentials"}, {".m2", "settings.xml"}, {".gradle", "gradle.properties"}}
)

// secretPrefix returns the file or directory in a relative path whose name says that it holds
// credentials, or "".
func secretPrefix(path string) string {
	elements := strings.Split(path, "/")
	names := strings.Split(strings.ToLower(path), "/")
	for i, name := range names {
		endsPair := func(pair [2]string) bool { return name == pair[1] && slices.Contains(names[:i], pair[0]) }
		if slices.Contains(secretNames, name) || toolinput.IsSecretFile(name) || slices.ContainsFunc(secretPairs, endsPair) {
			return strings.Join(elements[:i+1], "/")
		}
	}
	return ""
}
