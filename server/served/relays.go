package served

import (
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"time"
)

const relaysFile = "relays.json"

// FormerRelays records a node's mail relay, which can be "". It returns the relays that the node had
// before, each with the time in Unix nanoseconds at which it was replaced. A channel from before that
// time can still use its relay, so mail continues while the channel's change waits for a second admin.
func FormerRelays(dir, relay string, now time.Time) (map[string]int64, error) {
	path := filepath.Join(dir, relaysFile)
	until := map[string]int64{} // 0 for the current relay
	text, err := readOptional(path)
	if text != nil && err == nil {
		err = json.Unmarshal(text, &until)
	}
	if err != nil {
		return nil, fmt.Errorf("read %s: %w", path, err)
	}
	former := map[string]int64{}
	for address, replaced := range until {
		if replaced == 0 {
			replaced = now.UnixNano()
		}
		if address != relay {
			former[address] = replaced
		}
	}
	if until = maps.Clone(former); relay != "" {
		until[relay] = 0
	}
	if text, err = json.Marshal(until); err == nil {
		err = os.MkdirAll(dir, 0o700)
	}
	if err == nil {
		err = replace(path, text)
	}
	return former, err
}
