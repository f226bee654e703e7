//go:build linux

package company

import (
	"crypto/sha256"
	"encoding/base32"
	"encoding/base64"
	"encoding/hex"
	"fmt"
	"maps"
	"strings"
	"sync"
	"testing"
)

// markerHalf is the length of each half of a marker.
const markerHalf = 16

// markers has the name of each marker that secretMarker has returned.
var markers sync.Map

// secretMarker returns a unique value for a secret or a prompt. Its middle needs an escape in a URL.
func secretMarker(name string) string {
	sum := sha256.Sum256([]byte(name))
	text := base32.StdEncoding.EncodeToString(sum[:])
	marker := "k" + text[1:markerHalf] + "/+" + text[markerHalf:2*markerHalf]
	markers.Store(marker, name)
	return marker
}

// urlMarker is secretMarker for a part of a URL.
func urlMarker(name string) string { return strings.Replace(secretMarker(name), "/+", "", 1) }

// promptMarker is in prompts and arguments. Only their sender may get it back in an error.
var promptMarker = secretMarker("a prompt")

// markerForms returns the texts that give a marker away: either half, also in lower case, in
// hexadecimal and in base64 at each offset.
func markerForms(marker string) (forms []string) {
	for half := range strings.SplitSeq(marker, "/+") {
		forms = append(forms, half, strings.ToLower(half), hex.EncodeToString([]byte(half)))
		for offset := range 3 {
			forms = append(forms, base64.StdEncoding.EncodeToString([]byte(half[offset:][:12])))
		}
	}
	return forms
}

// wantNoMarkers searches texts, by their names, for every marker but the allowed one.
func wantNoMarkers(t testing.TB, texts map[string]string, allowed string) {
	t.Helper()
	for marker, name := range maps.Collect(markers.Range) {
		for place, text := range texts {
			for _, form := range markerForms(marker.(string)) {
				if at := strings.Index(text, form); at >= 0 && marker != allowed {
					t.Errorf("%s has %s: %q", place, name, text[max(0, at-150):min(len(text), at+50)])
					break
				}
			}
		}
	}
}

// logsAndMails returns what the nodes have logged and mailed.
func (c *company) logsAndMails(t testing.TB) map[string]string {
	texts := map[string]string{"the mail": fmt.Sprint(c.mail.Mails())}
	for _, h := range c.hosts {
		texts["the log of "+h.name] = readFile(t, h.path("log"))
	}
	return texts
}

// checkSecrets requires that no log and no mail has a secret or a prompt.
func checkSecrets(t *testing.T, c *company, _ fault) { wantNoMarkers(t, c.logsAndMails(t), "") }
