package hosts

import (
	"bytes"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/creto-systems/creto/server/datadir"
	"github.com/creto-systems/creto/setup/consent"
	"github.com/creto-systems/creto/setup/nodeupdate"
)

// A node reports only a hash of its settings. To say what an update changes, setup keeps the digests
// of the parts that each hash stands for.

// Fingerprints are stored in creto.state, by a keyed digest of the hash that a node reports.
type Fingerprints map[string]Fingerprint

// Fingerprint has keyed digests of a node's settings.
type Fingerprint struct {
	Parts   map[string]string `json:"parts"`   // by the description's key, or the name of a file that it names
	Startup string            `json:"startup"` // of what a node reads only when it starts
}

// nodeKeys are the description's keys whose values go to the nodes, besides node.
var nodeKeys = []string{"url", "tls", "sign_in", "other_tenants", "providers", "mcp_servers", "admission", "label_repositories", "archive", "backups", "keep_local", "keep_signatures"}

// fingerprintKey hides a node's hash, with which a reader of creto.state could test guesses of a secret.
func (s *Set) fingerprintKey(sum string) string {
	return s.Recovery.Digest("creto/setup/sum/v1 " + sum)
}

// fingerprint returns the fingerprint of host i's settings, and its key.
func (s *Set) fingerprint(i int) (key string, _ Fingerprint, _ error) {
	sum, f, err := s.fingerprintTexts(i)
	f.Startup = s.Recovery.Digest(f.Startup)
	for name, text := range f.Parts {
		f.Parts[name] = s.Recovery.Digest(text)
	}
	return s.fingerprintKey(sum), f, err
}

// fingerprintTexts returns the hash of host i's settings, and the texts in place of their digests.
func (s *Set) fingerprintTexts(i int) (sum string, _ Fingerprint, _ error) {
	files, sources, err := nodeSettings(s.File, &s.Recovery.Data, i, s.Limits)
	if err != nil {
		return "", Fingerprint{}, err
	}
	parts, err := s.describeParts(files, sources)
	if err != nil {
		return "", Fingerprint{}, err
	}
	for name, text := range parts {
		parts[name] = "creto/setup/part/v1 " + text
	}
	startup, err := files.startup()
	return files.sum(), Fingerprint{Parts: parts, Startup: "creto/setup/startup/v1 " + startup}, err
}

// running returns the fingerprint of the settings that host i runs with, if an earlier run has stored it.
func (s *Set) running(i int) (_ Fingerprint, known bool) {
	sum := s.Probes[i].configSum
	if f, ok := s.Known[s.fingerprintKey(sum)]; ok {
		return f, true
	}
	old, ok := s.Known[sum[:min(16, len(sum))]] // as release 0.8 has stored it
	if !ok || !s.Recovery.HasKeys() {
		return Fingerprint{}, false
	}
	_, texts, err := s.fingerprintTexts(i)
	f := Fingerprint{Parts: map[string]string{}, Startup: s.Recovery.Migrate(old.Startup, texts.Startup)}
	for name, digest := range old.Parts {
		f.Parts[name] = s.Recovery.Migrate(digest, texts.Parts[name])
	}
	return f, err == nil // Needs reports the error
}

// describeParts returns a text for each input of a node's settings.
func (s *Set) describeParts(files Settings, sources map[string]string) (map[string]string, error) {
	written, err := s.File.Written()
	parts := map[string]string{}
	for _, key := range nodeKeys {
		if value, ok := written[key]; ok {
			parts[key] = fmt.Sprintf("%#v", value)
		}
	}
	node, _ := written["node"].(map[string]any)
	for key, value := range node {
		parts["node."+key] = fmt.Sprintf("%#v", value)
	}
	for _, name := range slices.Sorted(maps.Keys(sources)) {
		parts[filepath.Base(sources[name])] += fmt.Sprintf("%q", files[name])
	}
	if s.Limits != nil && !s.File.PricesURL() {
		parts["prices"] = string(s.Limits)
	}
	if s.File.Mail != nil {
		parts["mail"] = s.File.Mail.SMTP
	}
	if issuers := s.File.WorkloadIssuers(); len(issuers) > 0 {
		parts["workloads"] = fmt.Sprintf("%q", issuers)
	}
	if rotations := s.Recovery.Rotations(); rotations > 0 {
		parts["rotated keys"] = fmt.Sprint(rotations, s.Recovery.Rotation != nil && len(s.Recovery.Rotation.KEKs) > 0)
	}
	return parts, err
}

// startup returns the settings that a reload does not apply. They are those of datadir.Config.StartSum,
// and gateway.yaml without its deployments. The number of rotations stands for the keys.
func (s Settings) startup() (string, error) {
	var gateway map[string]any
	err := yaml.Unmarshal(s[datadir.GatewayConfigFile], &gateway)
	delete(gateway, "deployments")
	_, node, _ := bytes.Cut(s[datadir.ConfigFile], []byte("\n"))
	// Before a rotation, this is the text of release 0.8, whose digests must stay comparable.
	return fmt.Sprintf("%q %s  %v", node, s[nodeupdate.RotationsFile], gateway), err
}

// Remember returns the fingerprints that a later run can need: those of the file's settings, and of
// the settings that a node still runs with. A silent node can have any that were known.
func (s *Set) Remember() (Fingerprints, error) {
	kept := Fingerprints{}
	for i, p := range s.Probes {
		if f, ok := s.running(i); ok {
			kept[s.fingerprintKey(p.configSum)] = f
		} else if !p.Answered() {
			maps.Copy(kept, s.Known)
		}
	}
	for i := range s.Probes {
		key, f, err := s.fingerprint(i)
		if err != nil {
			return nil, err
		}
		kept[key] = f
	}
	return kept, nil
}

// change is what an update does to a node.
type change struct {
	parts   []string // nil if setup does not know the node's settings
	restart bool
}

// compare says how the file's settings differ from those that host i runs with.
func (s *Set) compare(i int, p Probe) (c change, _ error) {
	c.restart = p.Status.GetDraining()
	old, known := s.running(i)
	if !known {
		return c, nil
	}
	_, next, err := s.fingerprint(i)
	if err != nil {
		return c, err
	}
	c.restart = c.restart || old.Startup != next.Startup
	both := maps.Clone(next.Parts)
	maps.Insert(both, maps.All(old.Parts))
	for _, name := range slices.Sorted(maps.Keys(both)) {
		// Every setting under node needs a restart. Without one, the file only spells out a default.
		if old.Parts[name] != next.Parts[name] && (old.Startup != next.Startup || !strings.HasPrefix(name, "node.")) {
			c.parts = append(c.parts, name)
		}
	}
	return c, nil
}

// reloads reports whether the node is known to need no restart.
func (c change) reloads() bool { return c.parts != nil && !c.restart }

// effect returns how much the update disrupts the node.
func (c change) effect() consent.Effect {
	switch {
	case c.restart:
		return consent.Restart
	case c.reloads():
		return consent.Reload
	}
	return consent.MayRestart
}

// describe returns the line of a plan.
func (c change) describe(host string) string {
	text := "update the settings on " + host
	if c.parts != nil {
		text += " (" + strings.Join(c.parts, ", ") + ")"
	}
	switch c.effect() {
	case consent.Restart:
		return text + ", which restarts its node"
	case consent.Reload:
		return text + ", which needs no restart"
	}
	return text + ", with a drain and restart if a reload is not enough"
}
