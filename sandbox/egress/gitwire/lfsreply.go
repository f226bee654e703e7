package gitwire

import (
	"encoding/json"
	"io"
	"maps"
	"net/url"
	"strings"
)

// maxBatchReply allows each of git-lfs's 100 objects far more than a signed URL needs.
const maxBatchReply = 4 << 20

// IsLFSBatch reports whether a host may answer a path with a batch reply. It is wider than
// ClassifyLFS, because hosts also accept suffixes such as ".json".
func IsLFSBatch(path string) bool {
	return strings.Contains(strings.ToLower(path), "/info/lfs/objects/batch")
}

// WithoutCredentials returns a host's batch reply without the Authorization headers for its own LFS
// routes. Those for other storage stay, because nothing else can authenticate there.
func WithoutCredentials(body io.Reader, host string) ([]byte, error) {
	var reply map[string]any
	decoder := json.NewDecoder(io.LimitReader(body, maxBatchReply))
	decoder.UseNumber()
	if err := decoder.Decode(&reply); err != nil {
		return nil, err
	}
	removeCredentials(reply, host)
	return json.Marshal(reply)
}

// removeCredentials finds actions at any depth, because older hosts list them under "_links".
func removeCredentials(value any, host string) {
	switch value := value.(type) {
	case []any:
		for _, item := range value {
			removeCredentials(item, host)
		}
	case map[string]any:
		href, _ := value["href"].(string)
		header, _ := value["header"].(map[string]any)
		if header != nil && !isOtherStorage(href, host) {
			maps.DeleteFunc(header, func(name string, _ any) bool { return strings.EqualFold(name, "Authorization") })
		}
		for _, item := range value {
			removeCredentials(item, host)
		}
	}
}

// isOtherStorage reports whether an action's URL is valid, and is no LFS route of the git host. GitLab's
// routes count under any name, because its token also works at the name that was asked.
func isOtherStorage(href, host string) bool {
	u, err := url.Parse(href)
	if err != nil || u.Host == "" || strings.Contains(u.Path, "/gitlab-lfs/objects/") {
		return false
	}
	return !strings.EqualFold(u.Hostname(), host) || !lfsSyntax.MatchString(u.EscapedPath())
}
