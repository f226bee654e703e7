package wire

import (
	"encoding/json"
	"net/http"
)

// WriteModels answers a request for the model list, in one page.
func WriteModels(w http.ResponseWriter, anthropic bool, names []string) {
	data := make([]map[string]any, len(names))
	for i, name := range names {
		data[i] = modelObject(anthropic, name)
	}
	list := map[string]any{"object": "list", "data": data}
	if anthropic {
		list = map[string]any{"data": data, "has_more": false, "first_id": nil, "last_id": nil}
		if len(names) > 0 {
			list["first_id"], list["last_id"] = names[0], names[len(names)-1]
		}
	}
	w.Header().Set("Content-Type", "application/json")
	_ = json.NewEncoder(w).Encode(list) // fails only if the client is gone
}

// WriteModel answers a request for one model.
func WriteModel(w http.ResponseWriter, anthropic bool, name string) {
	w.Header().Set("Content-Type", "application/json")
	_ = json.NewEncoder(w).Encode(modelObject(anthropic, name)) // fails only if the client is gone
}

func modelObject(anthropic bool, name string) map[string]any {
	if anthropic {
		return map[string]any{"type": "model", "id": name, "display_name": name, "created_at": "1970-01-01T00:00:00Z", "lifecycle": "active"}
	}
	return map[string]any{"object": "model", "id": name, "created": 0, "owned_by": "creto"}
}
