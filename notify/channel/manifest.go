package channel

import (
	"strings"

	"github.com/creto-systems/creto/nhi"
)

// SlackApp describes the Slack app of a channel.
type SlackApp struct {
	// Origin is the public address of the api listener. Origin, Tenant and Channel form the callback
	// URL, which an app in Socket Mode does not have.
	Origin     string
	Tenant     nhi.ID
	Channel    string
	SocketMode bool
	// Grid allows an installation for a whole Enterprise Grid organization, and lets the app look up
	// the organization of a user.
	Grid bool
}

// Manifest returns the app's JSON manifest.
func (a SlackApp) Manifest() (any, error) {
	type object = map[string]any
	interactivity, scopes := object{"is_enabled": true}, []string{"chat:write"}
	settings := object{"interactivity": interactivity}
	if a.SocketMode {
		settings["socket_mode_enabled"] = true
	} else if err := checkURL("url", a.Origin); err != nil {
		return nil, err
	} else {
		interactivity["request_url"] = strings.TrimSuffix(a.Origin, "/") + CallbackPath(Slack, a.Tenant, a.Channel)
	}
	if a.Grid {
		settings["org_deploy_enabled"], scopes = true, append(scopes, "users:read")
	}
	return object{
		"display_information": object{"name": "Creto", "description": "Approval requests from AI agents"},
		"features":            object{"bot_user": object{"display_name": "Creto"}},
		"oauth_config":        object{"scopes": object{"bot": scopes}},
		"settings":            settings,
	}, nil
}
