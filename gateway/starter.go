package gateway

import (
	"encoding/json"
	"fmt"
)

// StarterConfig returns a configuration file for a directory that has the gateway's credentials.
func StarterConfig(addresses []string) []byte {
	list, _ := json.Marshal(addresses) // strings always encode
	return fmt.Appendf(nil, `listen: %s
data_dir: data
cluster:
  addresses: %s
  ca_file: ca.pem
  key_file: gateway.key
  token_file: gateway.token

# Add at least one deployment. This one would pass OpenAI's models to OpenAI:
#
# deployments:
#   - name: openai
#     url: https://api.openai.com/v1
#     key_file: openai.key
#     model_limits: model_prices_and_context_window.json # LiteLLM's list, for token limits
`, DefaultListen, list)
}
