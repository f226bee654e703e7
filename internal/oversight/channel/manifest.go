package channel

import (
	"strings"

	"github.com/creto-systems/creto/nhi"
)

// SlackManifest returns the JSON manifest of the Slack app for a channel. origin is the public address
// of the api listener.
func SlackManifest(origin string, tenant nhi.ID, name string) (any, error) {
	if err := checkURL("url", origin); err != nil {
		return nil, err
	}
	type object = map[string]any
	return object{
		"display_information": object{"name": "Creto", "description": "Approval requests from AI agents"},
		"features":            object{"bot_user": object{"display_name": "Creto"}},
		"oauth_config":        object{"scopes": object{"bot": []string{"chat:write"}}},
		"settings": object{
			"interactivity": object{"is_enabled": true, "request_url": strings.TrimSuffix(origin, "/") + CallbackPath(Slack, tenant, name)},
		},
	}, nil
}
